package continuous

// Readers of a topic expect one format, and schemas that are compatible. So the format of an output depends on what it has already, and
// the worker stores its choice.

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// The formats of an output. One that follows the latest schema of its topic has followPrefix and that schema's format.
const (
	JSON         = "json"
	Avro         = "avro"
	AsInput      = "input" // each value of a copy keeps its own format and schema
	followPrefix = "latest "
)

func isFollowing(format string) bool { return strings.HasPrefix(format, followPrefix) }

// useFormat prepares a plan for the output that a configuration has.
func (p *Plan) useFormat(config map[string]string) {
	p.avroSchema, p.keySchema = config[schemaOption], keySchemaOf(config)
	if format := config[FormatOption]; p.Output.IsCopy && (format == AsInput || format == JSON) {
		p.passValues()
	}
}

// usualFormat returns that of a new output.
func (c *Completion) usualFormat() string {
	o, input := &c.plan.Output, c.plan.Sources[0].Table.SchemaFormat
	fitsAvro := input != "" && input != schema.JSON // the numbers of JSON Schema have no scale
	switch {
	case o.IsCopy && (o.Format == "" || o.Format == Avro && input == schema.Avro):
		return AsInput
	case o.Format == "" && fitsAvro && c.Registry.URL != "":
		return Avro
	}
	return cmp.Or(o.Format, JSON)
}

// settleFormat adapts the format to the schema that the output has, and designs the results' own schema if they need one.
func (c *Completion) settleFormat(ctx context.Context, goesOn bool) error {
	isSame := func(key string) bool { return c.config[key] == c.Stored[key] }
	if isUnchanged := goesOn && isSame(wire.QueryOption) && isSame(wire.QueryTablesOption); isUnchanged {
		c.config[schemaOption] = c.Stored[schemaOption]
		return nil
	}
	format := c.config[FormatOption]
	if sink := c.plan.Output.Sink; sink != nil && format == Avro {
		text, err := sink.Value.AvroSchema()
		c.config[schemaOption] = text
		return err
	}
	if c.needsNoSchema(format, goesOn) {
		return nil
	}
	latest, _, err := c.subjects.latest(ctx, c.plan.Output.Topic)
	if err != nil {
		return err
	}
	if format, err = c.keepSchema(ctx, format, latest); err != nil {
		return err
	}
	if c.config[FormatOption] = format; format == Avro {
		c.config[schemaOption], err = c.designSchema(ctx, latest)
	}
	return err
}

// needsNoSchema reports whether the format is certain without asking the registry.
func (c *Completion) needsNoSchema(format string, goesOn bool) bool {
	isOwn := c.Stored[wire.QueryOutputOption] == c.plan.Output.Topic
	switch {
	case format == Avro:
		return false
	case goesOn:
		return format == JSON || format == AsInput && c.plan.Output.IsCopy
	}
	return c.plan.Output.Format == JSON || c.isOutputNew && !isOwn && c.plan.Sources[0].Table.SchemaFormat == ""
}

// keepSchema returns the format with which an output keeps its latest schema, which may be nil.
func (c *Completion) keepSchema(ctx context.Context, format string, latest *schema.Schema) (string, error) {
	o, isInsert := &c.plan.Output, c.plan.Create.IsInsert
	var earlier string // the format in which this query has written to the output
	if c.Stored[wire.QueryOutputOption] == o.Topic {
		earlier = c.Stored[FormatOption]
	}
	usual := c.usualFormat()
	switch {
	case earlier == AsInput && usual == AsInput:
		return AsInput, nil
	case earlier == JSON && o.Format == "" && c.outputHasRecords:
		return JSON, nil
	case latest == nil && (format == AsInput || format == Avro && earlier == Avro): // another statement has chosen that
		return usual, nil
	case latest == nil, isInsert && isFollowing(format) && earlier == "":
		return format, nil
	}
	if usual == AsInput && (!isInsert || earlier != "" && !isFollowing(earlier)) {
		if isInputs, err := c.isSchemaOfInput(ctx, latest); isInputs || err != nil {
			return AsInput, err
		}
	}
	return c.formatBeside(format, earlier, latest), nil
}

// formatBeside returns the format for an output whose schema is not that of the input. A schema that queries have made may evolve.
func (c *Completion) formatBeside(format, earlier string, latest *schema.Schema) string {
	isAvro := latest.Format() == schema.Avro
	isOfQueries := isAvro && latest.TypeName() == rowName
	isLeftOver := earlier == "" && (c.isOutputNew && !c.plan.Create.IsInsert || isOfQueries && !c.outputHasRecords)
	switch {
	case isLeftOver && format == AsInput && isAvro && c.plan.Sources[0].Table.SchemaFormat != "":
		return Avro
	case isLeftOver, c.plan.Output.Format == Avro && !isAvro, format == JSON && (isOfQueries || c.outputHasRecords):
		return format
	case isOfQueries && !isFollowing(earlier), isAvro && (earlier == AsInput || earlier == Avro):
		return Avro
	}
	return followPrefix + string(latest.Format())
}

// isSchemaOfInput reports whether a schema describes the same type as one of the first input's.
func (c *Completion) isSchemaOfInput(ctx context.Context, s *schema.Schema) (bool, error) {
	t := c.plan.Sources[0].Table
	all, err := c.schemasOf(ctx, t)
	return slices.ContainsFunc(all, func(other *schema.Schema) bool {
		if row := rowTypeOf(t, other); row != nil {
			return s.Format() == schema.Avro && s.TypeName() == row.Name()
		}
		return s.Format() == other.Format() && s.TypeName() == other.TypeName()
	}), err
}

// rowTypeOf returns nil unless a schema of a table's values is Avro, and has rows.
func rowTypeOf(t *tables.Table, s *schema.Schema) *schema.AvroType {
	if s.Format() == schema.Avro && t.IsEnvelope {
		return avroRowType(s.Avro())
	}
	return s.Avro()
}

// schemasOf returns the latest schema of an input, and those of its sample.
func (c *Completion) schemasOf(ctx context.Context, t *tables.Table) (all []*schema.Schema, err error) {
	if t.SchemaFormat == "" || c.subjects == nil {
		return nil, nil
	}
	latest, latestID, err := c.subjects.latest(ctx, t.Name)
	if err != nil {
		return nil, err
	} else if latest != nil {
		all = append(all, latest)
	}
	topic, err := c.Cluster.Topic(ctx, syntax.Name{Text: t.Name})
	if _, isMissing := errors.AsType[*syntax.Error](err); isMissing {
		return all, nil
	} else if err != nil {
		return nil, err
	}
	sample, err := c.Cluster.Sample(ctx, topic)
	isSeen := map[int]bool{0: true, latestID: true}
	for i := 0; i < len(sample) && len(isSeen) < maxEarlierVersions && err == nil; i++ {
		if id, _, _ := schema.CutID(sample[i].Value); !isSeen[id] {
			var s *schema.Schema
			s, err = c.Cluster.Schemas(ctx, schema.IdentityIn(t.Name, false, id))
			if isSeen[id] = true; s != nil {
				all = append(all, s)
			}
		}
	}
	return all, err
}

// inputOrigins returns the types of each input's rows.
func (c *Completion) inputOrigins(ctx context.Context) (map[string]origins, error) {
	inputs := map[string]origins{}
	for _, s := range c.plan.Sources {
		all, err := c.schemasOf(ctx, s.Table)
		if err != nil {
			return nil, err
		}
		for _, one := range all {
			if row := rowTypeOf(s.Table, one); row != nil {
				inputs[s.Table.Name] = append(inputs[s.Table.Name], row)
			}
		}
	}
	return inputs, nil
}

func (c *Completion) designSchema(ctx context.Context, latest *schema.Schema) (string, error) {
	inputs, err := c.inputOrigins(ctx)
	if err != nil {
		return "", err
	}
	var kept *schema.AvroType
	if latest != nil {
		kept = latest.Avro()
	}
	text, err := c.plan.designAvro(inputs, kept, c.isOutputNew)
	if err != nil {
		return "", c.plan.unfitForSchemas(err)
	}
	return text, nil
}

// checkEncoder refuses results that the format cannot hold. INSERT INTO may precede the schema that it needs, so that fails only later.
func (c *Completion) checkEncoder(ctx context.Context) error {
	p, format := c.plan, c.config[FormatOption]
	if p.avroSchema = c.config[schemaOption]; format == AsInput {
		return nil
	}
	encoder, err := p.NewEncoder(format, c.Registry)
	if err != nil || !isFollowing(format) || p.Create.IsInsert {
		return err
	}
	if err = encoder.prepare(ctx); err == nil || isTemporary(err) {
		return err
	}
	return syntax.Errorf(p.Create.Output.Span, "%s has a schema, which the result does not fit: %v", p.Output.Topic, err).
		Try("select other columns, register a schema that has these, or write to another topic")
}
