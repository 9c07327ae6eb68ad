module repotxn

go 1.19
