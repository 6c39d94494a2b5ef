module orderentry

go 1.24
