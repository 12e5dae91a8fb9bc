package convert

import (
	"errors"
	"iter"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// Scratch takes the place of a registry for sample records, whose schemas must not be registered.
// It must not be used concurrently.
type Scratch struct {
	texts  []string // by id, which begin at 1
	parsed []*schema.Schema
}

func (s *Scratch) register(format schema.Format, text string) (id int, err error) {
	if i := slices.Index(s.texts, text); i >= 0 {
		return i + 1, nil
	}
	parsed, err := schema.Parse(schema.Source{Format: format, Text: text, Lenient: true})
	if err != nil {
		return 0, err
	}
	s.texts, s.parsed = append(s.texts, text), append(s.parsed, parsed)
	return len(s.texts), nil
}

// Schemas returns the format and the text of each schema, in the order of their ids.
func (s *Scratch) Schemas() iter.Seq2[schema.Format, string] {
	return func(yield func(schema.Format, string) bool) {
		for i, text := range s.texts {
			if !yield(s.parsed[i].Format(), text) {
				return
			}
		}
	}
}

// scratchConverter is a registry's converter that keeps its schemas in a Scratch.
type scratchConverter struct {
	format  format
	scratch *Scratch
	coders  map[int]coder
}

func (c scratchConverter) coder(id int) (coder, error) {
	if known := c.coders[id]; known != nil {
		return known, nil
	}
	if id < 1 || id > len(c.scratch.parsed) || c.scratch.parsed[id-1].Format() != c.format.name() {
		return nil, errors.New("another kind of converter has written the value")
	}
	opened, err := c.format.open(c.scratch.parsed[id-1], new(cost))
	if err == nil {
		c.coders[id] = opened
	}
	return opened, err
}

func (c scratchConverter) Encode(s *connect.Schema, value any) ([]byte, error) {
	if value == nil {
		return nil, nil
	}
	if s == nil {
		return nil, errors.New("the value has no schema")
	}
	text, err := c.format.text(s)
	if err != nil {
		return nil, err
	}
	id, err := c.scratch.register(c.format.name(), text)
	if err != nil {
		return nil, err
	}
	coder, err := c.coder(id)
	if err != nil {
		return nil, err
	}
	return coder.encode(schema.AppendID(nil, id), s, value)
}

func (c scratchConverter) Decode(data []byte) (*connect.Schema, any, error) {
	if data == nil {
		return nil, nil, nil
	}
	id, data, _ := schema.CutID(data)
	coder, err := c.coder(id)
	if err != nil {
		return nil, nil, err
	}
	value, err := coder.decode(data)
	return coder.schema(), value, err
}

// NeedsRegistry reports whether a converter keeps its schemas in a registry.
func NeedsRegistry(class string) bool { return registryConverters[Class(class)] != nil }
