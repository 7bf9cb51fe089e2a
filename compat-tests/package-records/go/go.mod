module records

go 1.27

require ottla/ottlatest v0.0.0

replace ottla/ottlatest => ../../../src/packages/go
