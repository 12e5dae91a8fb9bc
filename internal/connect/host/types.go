package host

import (
	"errors"
	"slices"

	"github.com/gregorhq/gregor/connect"
)

// TypesOptionName is the name of TypesOption.
const TypesOptionName = "types.from.header"

// TypesOption is for the sinks whose plain JSON gets its schemas from record.TypesHeader. parts is the option's default.
func TypesOption(parts string) connect.Option {
	return connect.Option{
		Name: TypesOptionName, Type: connect.ListOption, Default: parts, Former: "none", Importance: "LOW", Group: "Common",
		Doc: "The parts of a record in plain JSON that get their types from the header gregor.types: key, value, both, or none.",
		Check: func(list string) error {
			for _, part := range (connect.Config{"": list}).List("") {
				if !slices.Contains([]string{"key", "value", "none"}, part) {
					return errors.New("use key, value, both with a comma, or none")
				}
			}
			return nil
		},
	}
}
