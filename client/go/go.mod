module logbroker

go 1.19
