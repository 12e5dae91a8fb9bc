package records

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// adviceSample is how many records decide whether an export suggests --infer-types.
const adviceSample = 100

// inferredColumns is what --infer-types makes of an export's columns.
type inferredColumns struct {
	types   rows.Inference
	order   []string // of the columns, by their first appearance
	records int
	advice  string // for an export without the flag
}

// infer includes a record that the survey has. Its JSON has the order of the fields, which the decoded value has lost.
func (e *export) infer(text []byte, decoded *connect.Record) {
	in := &e.inferred
	if in.records++; in.records > adviceSample && !e.o.inferTypes {
		return
	}
	in.types.Add(e.survey, decoded)
	added := e.survey.NamesFrom(len(in.order))
	if _, isPlain := decoded.Value.(map[string]any); isPlain && len(added) > 1 {
		places := placesIn(text)
		slices.SortStableFunc(added, func(a, b string) int { return places[a] - places[b] })
	}
	in.order = append(in.order, added...)
}

// placesIn returns where the field of each column is in a JSON object.
func placesIn(object []byte) map[string]int {
	places, decoder := map[string]int{}, json.NewDecoder(bytes.NewReader(object))
	if start, _ := decoder.Token(); start != json.Delim('{') {
		return places
	}
	for decoder.More() {
		token, _ := decoder.Token()
		field, isName := token.(string)
		if !isName || decoder.Decode(new(json.RawMessage)) != nil {
			break
		}
		places[rows.ColumnName(field)] = len(places)
	}
	return places
}

// chooseColumns returns the file's columns, and the types that the mapper must treat as chosen.
func (e *export) chooseColumns() (*rows.Schema, map[string]rows.Type) {
	usual, in := e.survey.Schema(), &e.inferred
	types := in.types.Types(usual)
	maps.Copy(types, e.o.types)
	plain, isReordered := &rows.Schema{Columns: slices.Clone(usual.Columns)}, false
	for i, name := range in.order {
		isReordered = isReordered || usual.Columns[i].Name != name
		plain.Columns[i] = usual.Columns[usual.Index(name)]
		if t, found := types[name]; found {
			plain.Columns[i].Type = t
		}
	}
	switch {
	case e.o.inferTypes:
		return plain, types
	case e.o.Output == "parquet" && len(types) > len(e.o.types):
		in.advice = "some numbers or times are decimals or text; --infer-types makes them integers, floats and timestamps, as pandas needs"
	case isReordered && e.o.hasEnd():
		in.advice = "the columns are sorted by name; --infer-types keeps the order of the fields"
	}
	return usual, e.o.types
}
