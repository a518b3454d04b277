module consumer

go 1.19

require logbroker v1.3.0

replace logbroker => ../../../client/go
