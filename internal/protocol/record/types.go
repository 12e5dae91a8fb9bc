package record

// TypesHeader is the header in which a source connector describes the types of a record's plain JSON. It ends with a checksum of
// the key and the value, so it must be hidden wherever a part of them is.
const TypesHeader = "gregor.types"

// GoneHeader marks a change event that lacks a large value, because its row no longer existed when the source tried to read it.
// A later event deletes the row.
const GoneHeader = "gregor.row.gone"
