package plan

// These are for the fuzzer, which imports the packages that build on this one.
type FixedCatalog = fixedCatalog

var FixedRecords = fixedRecords
