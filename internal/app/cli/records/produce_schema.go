package records

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// schemaEncoder converts JSON keys or values to a schema's wire format, as schema registry serializers do.
type schemaEncoder struct {
	id     int
	schema *schema.Schema
}

// encode converts JSON text to the wire format. It returns text unchanged if text or e is nil.
func (e *schemaEncoder) encode(text []byte) ([]byte, error) {
	if e == nil || text == nil {
		return text, nil
	}
	data, err := e.schema.Encode(text, schema.Readable)
	if err != nil {
		return nil, err
	}
	return append(schema.AppendID(nil, e.id), data...), nil
}

// encoders returns the encoders for --key-schema and --value-schema. An encoder is nil if its flag is not set.
func (o *produceOptions) encoders(ctx context.Context, cmd *cobra.Command, topic string) (key, value *schemaEncoder, err error) {
	if o.csv.on && !o.csv.noSchema {
		if err := o.useTopicSchemas(ctx, topic); err != nil {
			return nil, nil, err
		}
	}
	if key, err = o.encoder(ctx, cmd, o.keySchema, schema.TopicName.Subject(topic, true, "")); err == nil {
		value, err = o.encoder(ctx, cmd, o.valueSchema, schema.TopicName.Subject(topic, false, ""))
	}
	return key, value, err
}

// useTopicSchemas chooses the topic's subjects, if they exist, where no flag names a schema.
func (o *produceOptions) useTopicSchemas(ctx context.Context, topic string) error {
	if o.valueSchema != "" && (o.keySchema != "" || len(o.csv.keyColumns) == 0) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	r := command.RegistryFlags{Connection: o.Connection, URL: o.registry}
	client, err := r.Client()
	choose := func(flag *string, key bool) {
		if err != nil || *flag != "" {
			return
		}
		subject := schema.TopicName.Subject(topic, key, "")
		if _, err = client.SchemaByVersion(ctx, subject, -1); err == nil {
			*flag = subject
		} else if response, ok := errors.AsType[*sr.ResponseError](err); ok && response.StatusCode == http.StatusNotFound {
			err = nil
		}
	}
	choose(&o.valueSchema, false)
	if len(o.csv.keyColumns) > 0 {
		choose(&o.keySchema, true)
	}
	if err != nil {
		return fmt.Errorf("find out whether topic %s has a schema: %w; to write JSON regardless, use --no-schema",
			topic, command.ExplainRegistry(err))
	}
	return nil
}

// encoder returns an encoder for the named schema. If name is a file, encoder reads the schema from that file and
// registers it under subject. Otherwise it treats name as a subject and uses that subject's latest schema.
func (o *produceOptions) encoder(ctx context.Context, cmd *cobra.Command, name, subject string) (*schemaEncoder, error) {
	if name == "" {
		return nil, nil
	}
	r := command.RegistryFlags{Connection: o.Connection, URL: o.registry}
	client, err := r.Client()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	e := new(schemaEncoder)
	if info, statErr := os.Stat(name); statErr == nil && info.Mode().IsRegular() {
		sent, err := new(command.SchemaFile).Read(cmd, name)
		if err != nil {
			return nil, err
		}
		if e.id, err = client.RegisterSchema(ctx, subject, sent, -1, -1); err != nil {
			return nil, fmt.Errorf("add %s to subject %s: %w", name, subject, command.ExplainRegistry(err))
		}
	} else {
		latest, err := client.SchemaByVersion(ctx, name, -1)
		if err != nil {
			return nil, fmt.Errorf("there is no file %s, and reading the latest schema of subject %[1]s failed: %w", name, command.ExplainRegistry(err))
		}
		e.id, subject = latest.ID, latest.Subject
	}
	e.schema, err = command.FindSchema(ctx, client, schema.Identity{ID: e.id, Subject: subject})
	if err == nil && e.schema == nil {
		err = fmt.Errorf("schema %d was just deleted", e.id)
	}
	return e, err
}
