module orderentry

go 1.27
