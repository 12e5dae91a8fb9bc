package connector_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	batch "github.com/gregorhq/gregor/internal/protocol/record"
)

func (r *caseRun) setTypes(s step) {
	row, err := convert.ParseSchema(fmt.Appendf(nil, `{"type":"struct","optional":true,"fields":[%s]}`, strings.Join(s.body, ",")))
	r.must(err)
	if r.rows == nil {
		r.rows = map[string]*connect.Schema{}
	}
	r.rows[s.words[0]] = row
}

// headers returns those that the options of a step "write" give a record.
func (r *caseRun) headers(s step, of *kgo.Record) (all []kgo.RecordHeader) {
	if name := s.options["header"]; name != "" {
		all = append(all, kgo.RecordHeader{Key: name})
	}
	row := r.rows[s.options["types"]]
	if row == nil {
		return all
	}
	isNotInKey := func(f connect.Field) bool { return jsonscan.Member(of.Key, f.Name) == nil }
	key := &connect.Schema{Type: connect.TypeStruct, Fields: slices.DeleteFunc(slices.Clone(row.Fields), isNotInKey)}
	types := convert.Types{Key: key, Value: row}
	if jsonscan.Member(of.Value, "op") != nil {
		types.Value = &connect.Schema{Type: connect.TypeStruct, Name: of.Topic + ".Envelope", Fields: []connect.Field{
			{Name: "before", Schema: row}, {Name: "after", Schema: row}, {Name: "source", Schema: &connect.Schema{Type: connect.TypeStruct}},
			debezium.Field("op", connect.TypeString),
		}}
	}
	var typed connect.Record
	var err error
	values := convert.NewValues()
	if typed.Topic = of.Topic; of.Key != nil {
		typed.Key, err = values.Value(types.Key, of.Key)
		r.must(err)
	}
	if of.Value != nil {
		typed.Value, err = values.Value(types.Value, of.Value)
		r.must(err)
	}
	return append(all, kgo.RecordHeader{Key: batch.TypesHeader, Value: new(convert.TypeWriter).Header(&typed, types, of.Key, of.Value)})
}
