package continuous

// If the values of an updating result have a registered schema, so do its typed keys, as with change events. Compaction compares bytes,
// which begin with the schema's id. So the worker stores that id, and an output that has records keeps the encoding of their keys.

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// keyPlan returns a plan whose columns are the parts of the key. It serves only to trace their types.
func (p *Plan) keyPlan() *Plan {
	keys, timing, dataflow, query := *p, *p.Timing, *p.Dataflow, *p.Query
	keys.Timing, timing.Dataflow, dataflow.Query = &timing, &dataflow, &query
	query.Columns, query.Outputs = nil, nil
	for _, c := range p.Output.Key {
		query.Columns = append(query.Columns, value.Field{Name: c.Name, Type: c.Expr.Type})
		query.Outputs = append(query.Outputs, c.Expr)
	}
	return &keys
}

// keyColumnsWithRoom gives decimals the digits that a wider input may need, since the schema of keys cannot evolve.
func (p *Plan) keyColumnsWithRoom() []value.Field {
	const usualDigits = 38
	columns := p.keyPlan().ScaledColumns()
	for i, c := range columns {
		if c.Type.Kind == value.Decimal && !c.Type.IsUnscaled() {
			columns[i].Type.Precision = max(c.Type.Precision, usualDigits)
		}
	}
	return columns
}

// valueSchemaFormat returns the format of the schemas that the values have, or "".
func (c *Completion) valueSchemaFormat() schema.Format {
	switch format := c.config[FormatOption]; format {
	case JSON:
		return ""
	case Avro:
		return schema.Avro
	case AsInput:
		return c.plan.Sources[0].Table.SchemaFormat
	default:
		return schema.Format(strings.TrimPrefix(format, followPrefix))
	}
}

// settleKeySchema sets keySchemaOption, unless the keys are plain JSON.
func (c *Completion) settleKeySchema(ctx context.Context, goesOn bool) (err error) {
	if !c.plan.Output.HasTypedKey {
		return nil
	}
	var id int
	switch {
	case goesOn:
		id = keySchemaOf(c.Stored)
	case c.plan.Output.Sink != nil:
		id, err = c.registerSinkKey(ctx)
	case c.outputHasRecords && (c.earlier == nil || c.earlier.keyShape() == c.plan.keyShape()):
		id, err = c.sampledKeySchema(ctx)
	default:
		id, err = c.chooseKeySchema(ctx)
	}
	if err != nil || id == 0 {
		return err
	}
	c.config[keySchemaOption] = strconv.Itoa(id)
	if isUnchanged := goesOn && c.config[wire.QueryOption] == c.Stored[wire.QueryOption]; isUnchanged {
		return nil
	}
	if _, err = c.plan.newKeyWriter(ctx, id, c.Registry); err == nil || isTemporary(err) {
		return err
	}
	return syntax.Errorf(c.plan.Create.Output.Span, "the keys of %s have a schema, which those of the results do not fit: %v", c.plan.Output.Topic, err).
		Try("write to a new topic")
}

// keySchemaOf returns the id in a configuration, or 0.
func keySchemaOf(config map[string]string) int {
	id, _ := strconv.Atoi(config[keySchemaOption]) // assigned by Complete
	return id
}

// sampledKeySchema returns the id with which the output's keys begin, or 0.
func (c *Completion) sampledKeySchema(ctx context.Context) (int, error) {
	topic, err := c.Cluster.Topic(ctx, syntax.Name{Text: c.plan.Output.Topic})
	if err != nil {
		return 0, err
	}
	sample, err := c.Cluster.Sample(ctx, topic)
	if err != nil {
		return 0, err
	}
	if len(sample) == 0 { // all records may have been aborted or compacted away
		return c.chooseKeySchema(ctx)
	}
	return max(browse.SchemaID(sample[len(sample)-1].Key), 0), nil
}

// chooseKeySchema returns the id for an output without keys. Another query may be about to write to it, so its schema has priority.
// A trial registers nothing, and may get 0.
func (c *Completion) chooseKeySchema(ctx context.Context) (int, error) {
	subject, format := keySubject(c.plan.Output.Topic), c.valueSchemaFormat()
	if format == "" || c.subjects == nil {
		return 0, nil
	}
	if !c.isOutputNew && c.plan.Create.IsInsert {
		found, err := c.subjects.Client.SchemaByVersion(ctx, subject, latestVersion)
		if !hasStatus(err, http.StatusNotFound) {
			return found.ID, explainRegistry(err)
		}
	}
	register := c.registerConvertedKey
	if format == schema.Avro {
		register = c.registerAvroKey
	}
	id, err := register(ctx)
	if hasStatus(err, http.StatusConflict) {
		return 0, refuse(`the subject %s has an incompatible schema of earlier keys; run "gregor schema delete %[1]s", or write to another topic`, subject)
	}
	return id, err
}

func (c *Completion) registerAvroKey(ctx context.Context) (int, error) {
	inputs, err := c.inputOrigins(ctx)
	if err != nil {
		return 0, err
	}
	from, err := c.plan.keyPlan().traceOrigins(inputs)
	if err != nil {
		return 0, err
	}
	design := &avroDesign{defined: map[string]bool{}, isForKeys: true}
	text, err := design.record(avroDraft{name: wire.QueryKeyType}, c.plan.keyColumnsWithRoom(), from)
	if err != nil {
		return 0, c.plan.unfitForSchemas(err)
	} else if c.IsTrial {
		return 0, nil
	}
	return c.subjects.register(ctx, keySubject(c.plan.Output.Topic), sr.Schema{Schema: text})
}

// registerConvertedKey has the converter of the values' format register a schema, as it does for the first key that it encodes.
func (c *Completion) registerConvertedKey(ctx context.Context) (int, error) {
	columns := c.plan.keyColumnsWithRoom()
	keys, err := c.plan.newKeyConverter(columns, c.valueSchemaFormat(), false, c.Registry)
	if err != nil || c.IsTrial {
		return 0, err
	}
	encoded, err := keys.Append(ctx, nil, make([]value.Value, len(columns)))
	return browse.SchemaID(encoded), err
}
