module site

go 1.27

require logbroker v1.3.0

replace logbroker => ../../../client/go
