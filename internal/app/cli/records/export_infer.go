package records

import (
	"bytes"
	"encoding/json"
	"fmt"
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
	notices []string
}

// infer includes a record that the survey has. Its JSON has the order of the fields, which the decoded value has lost.
func (e *export) infer(text []byte, decoded *connect.Record) {
	in := &e.inferred
	if in.records++; in.records > adviceSample && !e.o.inferTypes {
		return
	}
	in.types.Add(e.survey, decoded)
	added := e.survey.NamesFrom(len(in.order))
	if rows.IsObject(decoded.Value) && len(added) > 1 {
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
	if e.o.Output == "csv" { // its cells have no types, so a conversion would only change their spelling
		clear(types)
	}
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
		in.notices = e.explainTypes(plain)
		return plain, types
	case e.o.Output == "parquet" && len(types) > len(e.o.types):
		in.notices = []string{"some numbers or times are decimals or text; --infer-types makes them integers, floats and timestamps"}
	case isReordered && e.o.hasEnd():
		in.notices = []string{"the columns are sorted by name; --infer-types keeps the order of the fields"}
	}
	return usual, e.o.types
}

// explainTypes names the texts that have become numbers in a Parquet file, and those that have unexpectedly stayed text.
func (e *export) explainTypes(columns *rows.Schema) (notices []string) {
	for _, c := range columns.Columns {
		hasNumerals, obstacle := e.inferred.types.Explain(c.Name)
		_, isChosen := e.o.types[c.Name]
		switch isText := c.Type.Kind == rows.String; {
		case isChosen || e.o.Output == "csv":
		case isText && obstacle != "":
			notices = append(notices, fmt.Sprintf("the column %q stays text because of %.50q; --column-types sets its type", c.Name, obstacle))
		case !isText && hasNumerals:
			notices = append(notices, fmt.Sprintf("the texts in the column %q became numbers; if they are codes or versions, "+
				"add --column-types %q", c.Name, c.Name+":string"))
		}
	}
	return notices
}
