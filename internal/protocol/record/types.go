package record

// TypesHeader is the header in which a source connector describes the types of a record's plain JSON. It ends with a checksum of
// the key and the value, so it must be hidden wherever a part of them is.
const TypesHeader = "gregor.types"
