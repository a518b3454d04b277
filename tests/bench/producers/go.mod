module producer

go 1.19

require logbroker v1.4.0

replace logbroker => ../../../client/go
