module committers

go 1.19

require repotxn v0.0.0

replace repotxn => ../../bindings/go
