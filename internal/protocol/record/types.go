package record

// TypesHeader is the header in which a source connector describes the types of a record's plain JSON. It ends with a checksum of
// the key and the value, so it must be hidden wherever a part of them is.
const TypesHeader = "gregor.types"

// SupersededHeader marks a change event that lacks a large value, which the source has tried to read. A later event deletes or
// completes the row, so a reader that keeps only current rows can skip this one.
const SupersededHeader = "gregor.superseded"
