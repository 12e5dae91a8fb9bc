package convert

import "errors"

// cost estimates how many bytes of memory a schema or value needs.
//
// Without a limit, a record of a few bytes could exhaust the worker's memory. A schema can refer to the same type many
// times, so a short text can describe a schema with billions of fields. And an empty JSON object can stand for a struct
// with thousands of null fields.
type cost int

const (
	// maxCost is the limit that applies separately to a single schema, to all the schemas in a converter's cache taken
	// together, and to a single value. The limit for a value grows with the size of its encoded data; see costOf.
	maxCost = 32 << 20
	// bytesPerByte is how much memory a value may use per byte of encoded data.
	bytesPerByte = 100
	// partCost is the cost of a schema excluding its strings, and fieldCost is the cost of a field or element.
	partCost, fieldCost = 300, 32
	// maxNesting limits how deeply schemas can be nested.
	maxNesting = 100
)

var (
	errTooLarge = errors.New("the schema or the value needs too much memory")
	errNesting  = errors.New("the schema is nested too deeply or contains itself, which connectors do not support")
)

// costOf returns the initial cost for converting a value. The cost starts below zero, in proportion to the size of
// data, so a larger input can use more memory before it reaches maxCost.
func costOf(data []byte) cost { return cost(-bytesPerByte * len(data)) }

func (c *cost) add(n int) error {
	if *c += cost(n); *c > maxCost {
		return errTooLarge
	}
	return nil
}
