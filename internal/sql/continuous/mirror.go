package continuous

// A copied value needs its schema in the output's subject, where sinks look for its version. Registering each schema when its first record
// comes would put them into the order of the records, which differs between partitions: an old schema could become the latest one, or be
// refused as incompatible. So a mirror first registers the earlier versions of the input's subject, in their order. All tasks do the
// same, so their races cannot change that order.

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const (
	maxPassages        = 1000
	maxEarlierVersions = 100
	// doubtTime is for how long a mirror believes that a schema is missing or refused.
	doubtTime = 10 * time.Second
)

// mirror passes on values with their schemas.
type mirror struct {
	registry *subjects // may be nil
	input    *tables.Table
	output   string
	passages map[int]*passage // by the id in the input
}

// passage says how the values with one schema id get into the output.
type passage struct {
	schema  *schema.Schema              // nil if the bytes only look like an id
	id      int                         // in the output
	file    protoreflect.FileDescriptor // of change events in Protobuf
	refusal error
	askedAt time.Time
}

func newMirror(registry convert.Registry, input *tables.Table, output string) (*mirror, error) {
	subjects, err := openSubjects(registry)
	return &mirror{registry: subjects, input: input, output: output, passages: map[int]*passage{}}, err
}

func (m *mirror) append(ctx context.Context, b, data []byte) ([]byte, error) {
	id, content, _ := schema.CutID(data)
	if id <= 0 || m.registry == nil {
		return m.appendPlain(b, data)
	}
	p, err := m.passageOf(ctx, id)
	switch {
	case err != nil:
		return nil, err
	case p.schema == nil:
		return m.appendPlain(b, data)
	case !m.input.IsEnvelope:
		return append(schema.AppendID(b, p.id), content...), nil
	case p.schema.Format() == schema.Avro:
		return appendAvroRow(schema.AppendID(b, p.id), p.schema.Avro(), content)
	case p.schema.Format() == schema.JSON: // a part of a JSON Schema can refer to the rest, so the row goes without it
		return appendJSONRow(b, content)
	}
	return appendProtobufRow(schema.AppendID(b, p.id), p.file, content)
}

func (m *mirror) appendPlain(b, data []byte) ([]byte, error) {
	if m.input.IsEnvelope {
		return appendJSONRow(b, data)
	}
	return append(b, data...), nil
}

func (m *mirror) passageOf(ctx context.Context, id int) (*passage, error) {
	p := m.passages[id]
	if isSure := p != nil && p.schema != nil && p.refusal == nil; isSure || p != nil && time.Since(p.askedAt) < doubtTime {
		return p, p.refusal
	}
	p = &passage{id: id, askedAt: time.Now()}
	p.refusal = m.open(ctx, p)
	if isTemporary(p.refusal) {
		return nil, p.refusal
	}
	if len(m.passages) >= maxPassages {
		clear(m.passages)
	}
	m.passages[id] = p
	return p, p.refusal
}

// open registers a schema in the output's counterpart of each subject that the input has it in.
func (m *mirror) open(ctx context.Context, p *passage) (err error) {
	identity, isMissing := schema.IdentityIn(m.input.Name, false, p.id), false
	if p.schema, isMissing, err = m.registry.Schema(ctx, identity); isMissing {
		return nil
	} else if err != nil || m.input.IsEnvelope && p.schema.Format() == schema.JSON {
		return err
	}
	if m.input.IsEnvelope && p.schema.Format() == schema.Protobuf {
		if p.file, err = p.schema.Protobuf(); err != nil {
			return err
		}
	}
	uses, err := m.registry.Client.SchemaVersionsByID(sr.WithParams(ctx, sr.ShowDeleted, sr.Subject(identity.Subject)), p.id)
	if err != nil {
		return explainRegistry(err)
	}
	uses = slices.DeleteFunc(uses, func(use sr.SubjectVersion) bool { return m.counterpart(use.Subject) == "" })
	for _, use := range uses {
		if p.id, err = m.copyVersion(ctx, use.Subject, use.Version); err != nil {
			return err
		}
	}
	if row := m.ownRowSchema(p.schema); len(uses) == 0 && row != "" {
		p.id, err = m.registry.register(ctx, valueSubject(m.output), sr.Schema{Schema: row})
	}
	return err
}

// counterpart returns the output's subject for one that is named after the input, and otherwise "".
func (m *mirror) counterpart(subject string) string {
	if context, isNamed := schema.ContextOf(subject); isNamed {
		subject = strings.TrimPrefix(subject, schema.Qualify(context, ""))
	}
	suffix, hasPrefix := strings.CutPrefix(subject, m.input.Name+"-")
	if isOfAnotherTopic := strings.Contains(suffix, "-"); !hasPrefix || isOfAnotherTopic || suffix == "key" {
		return ""
	}
	return m.output + "-" + suffix
}

// ownRowSchema returns the schema for the rows of change events in Avro. For other values, it returns "".
func (m *mirror) ownRowSchema(s *schema.Schema) string {
	if !m.input.IsEnvelope || s.Format() != schema.Avro || avroRowType(s.Avro()) == nil {
		return ""
	}
	return avroRowType(s.Avro()).Definition(map[string]bool{})
}

// version is one of the input's subject.
type version struct {
	parsed *schema.Schema
	text   sr.Schema // for the output
}

func (m *mirror) load(ctx context.Context, subject string, number int) (v version, err error) {
	found, err := m.registry.Client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), subject, number)
	if err != nil {
		return v, explainRegistry(err)
	}
	found.Subject = subject
	if v.parsed, err = m.registry.Load(ctx, found); err != nil {
		return v, err
	}
	if v.text.Schema = m.ownRowSchema(v.parsed); v.text.Schema != "" {
		return v, nil
	}
	v.text = found.Schema
	if context, isNamed := schema.ContextOf(subject); isNamed {
		for i, r := range v.text.References {
			v.text.References[i].Subject = schema.Qualify(context, r.Subject)
		}
	}
	return v, nil
}

// copyVersion returns the id that a version has in the output.
func (m *mirror) copyVersion(ctx context.Context, from string, number int) (id int, err error) {
	to := m.counterpart(from)
	present, err := m.registry.versions(ctx, to)
	if err != nil {
		return 0, err
	}
	level, err := m.registry.ownLevel(ctx, from)
	if err == nil && level != 0 && present == nil {
		err = m.inheritLevel(ctx, to, level)
	}
	if err != nil {
		return 0, err
	}
	missing, isRooted, err := m.missingVersions(ctx, from, number, cmp.Or(level, sr.CompatBackward))
	if err != nil {
		return 0, err
	}
	if present != nil && !isRooted { // the earlier versions would come after those that the output has
		missing = missing[:1]
	}
	for _, v := range slices.Backward(missing) {
		if id, err = m.registry.register(ctx, to, v.text); err != nil {
			return 0, err
		}
	}
	return id, nil
}

// inheritLevel lets a new subject accept the changes that the input's does, unless it has been given a level.
func (m *mirror) inheritLevel(ctx context.Context, subject string, level sr.CompatibilityLevel) error {
	if own, err := m.registry.ownLevel(ctx, subject); err != nil || own != 0 {
		return err
	}
	return explainRegistry(m.registry.Client.SetCompatibility(ctx, sr.SetCompatibility{Level: level}, subject)[0].Err)
}

// missingVersions returns a version and those before it, the newest first. They end at an incompatible change, or with one that the
// output has, which isRooted reports.
func (m *mirror) missingVersions(ctx context.Context, from string, last int, level sr.CompatibilityLevel) (all []version, isRooted bool, err error) {
	numbers, err := m.registry.versions(ctx, from)
	if err != nil {
		return nil, false, err
	}
	numbers = slices.DeleteFunc(numbers, func(other int) bool { return other >= last })
	numbers = append(numbers[max(len(numbers)-maxEarlierVersions, 0):], last)
	for _, number := range slices.Backward(numbers) {
		v, err := m.load(ctx, from, number)
		if err != nil {
			return nil, false, err
		}
		if all != nil && !isCompatible(v.parsed, all[len(all)-1].parsed, level) {
			break
		}
		all = append(all, v)
		if isRooted, err = m.registry.has(ctx, m.counterpart(from), v.text); isRooted || err != nil {
			return all, isRooted, err
		}
	}
	return all, false, nil
}

func isCompatible(older, newer *schema.Schema, level sr.CompatibilityLevel) bool {
	problems, err := schema.Compare(older, newer, schema.Level(level.String()), false)
	return err == nil && len(problems) == 0
}
