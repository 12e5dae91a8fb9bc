package command

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// KeyHelp explains KeyFlags.
const KeyHelp = `Keys are compared byte by byte. Give a binary key with --key-base64, as "consume -o json" prints it. With
--key-schema, the key is JSON, and is encoded as "produce" does it. Each version of a schema gives other bytes, and
SUBJECT:VERSION names only one.`

// KeyFlags holds the flags that name one key.
type KeyFlags struct {
	cmd                  *cobra.Command
	text, base64, schema string
	key                  []byte
}

// Flags adds the flags to a command. usage is the help for --key.
func (k *KeyFlags) Flags(cmd *cobra.Command, usage string) {
	k.cmd = cmd
	cmd.Flags().StringVarP(&k.text, "key", "k", "", usage)
	cmd.Flags().StringVar(&k.base64, "key-base64", "", "like --key, for a `KEY` in base64")
	cmd.Flags().StringVar(&k.schema, "key-schema", "", "`FILE|SUBJECT` with the schema of --key")
}

// Given reports whether the flags name a key, which may be empty.
func (k *KeyFlags) Given() bool {
	return k.cmd.Flags().Changed("key") || k.cmd.Flags().Changed("key-base64")
}

// Check parses the flags. It must be called before Bytes.
func (k *KeyFlags) Check() (err error) {
	switch f := k.cmd.Flags(); {
	case f.Changed("key") && f.Changed("key-base64"):
		return WrongUsage("use either --key or --key-base64")
	case f.Changed("key"):
		k.key = append([]byte{}, k.text...)
	case k.schema != "":
		return WrongUsage("--key-schema needs --key")
	default:
		if k.key, err = base64.StdEncoding.DecodeString(k.base64); err != nil {
			return WrongUsage("invalid --key-base64: %w", err)
		}
	}
	return nil
}

// Bytes returns the key as it is in a topic's records. It registers no schema.
func (k *KeyFlags) Bytes(ctx context.Context, registry RegistryFlags, topic string) ([]byte, error) {
	if k.schema == "" {
		return k.key, nil
	}
	ctx, cancel := context.WithTimeout(ctx, registry.Timeout)
	defer cancel()
	named, err := k.encode(ctx, registry, topic)
	if err != nil {
		return nil, err
	}
	if len(named.versions) > 1 {
		fmt.Fprintf(k.cmd.ErrOrStderr(), "gregor: this covers only keys written with version %d of %s, which has the versions %v; "+
			"name another with --key-schema %[2]s:VERSION\n", named.Version, Cell(named.Subject), named.versions)
	}
	return named.key, nil
}

// encodedKey is --key with the schema of --key-schema.
type encodedKey struct {
	sr.SubjectSchema
	client   *sr.Client
	parsed   *schema.Schema
	key      []byte
	versions []int // of the subject, including the deleted ones
}

func (k *KeyFlags) encode(ctx context.Context, registry RegistryFlags, topic string) (e encodedKey, err error) {
	if e.client, err = registry.Client(); err != nil {
		return e, err
	}
	if e.SubjectSchema, err = k.findSchema(ctx, e.client, schema.TopicName.Subject(topic, true, "")); err != nil {
		return e, err
	}
	if e.versions, err = e.client.SubjectVersions(sr.WithParams(ctx, sr.ShowDeleted), e.Subject); err != nil {
		return e, fmt.Errorf("check whether keys may have other versions of %s: %w", Cell(e.Subject), err)
	}
	if e.parsed, err = parseVersion(ctx, e.client, e.SubjectSchema); err != nil {
		return e, err
	}
	data, err := e.parsed.Encode(k.key, schema.Readable)
	if err != nil {
		return e, fmt.Errorf("--key: %w", err)
	}
	e.key = append(schema.AppendID(nil, e.ID), data...)
	return e, nil
}

func parseVersion(ctx context.Context, client *sr.Client, version sr.SubjectSchema) (*schema.Schema, error) {
	parsed, err := FindSchema(ctx, client, schema.Identity{ID: version.ID, Subject: version.Subject})
	if err == nil && parsed == nil {
		err = fmt.Errorf("schema %d was just deleted", version.ID)
	}
	return parsed, err
}

// findSchema looks up --key-schema. A file's schema must be in the subject.
func (k *KeyFlags) findSchema(ctx context.Context, client *sr.Client, subject string) (found sr.SubjectSchema, err error) {
	withDeleted := sr.WithParams(ctx, sr.ShowDeleted) // records outlive their schemas
	if info, err := os.Stat(k.schema); err == nil && info.Mode().IsRegular() {
		text, err := new(SchemaFile).Read(k.cmd, k.schema)
		if err != nil {
			return found, err
		}
		if found, err = client.LookupSchema(withDeleted, subject, text); err != nil {
			err = fmt.Errorf("look up %s in subject %s: %w", k.schema, subject, ExplainRegistry(err))
		}
		return found, err
	}
	subject, version := k.schema, -1
	if colon := strings.LastIndexByte(subject, ':'); colon > 0 {
		if n, err := strconv.Atoi(subject[colon+1:]); err == nil {
			ctx, subject, version = withDeleted, subject[:colon], n
		}
	}
	if found, err = client.SchemaByVersion(ctx, subject, version); err != nil {
		err = fmt.Errorf("there is no file %s, and reading the schema of subject %s failed: %w", k.schema, subject, ExplainRegistry(err))
	}
	return found, err
}
