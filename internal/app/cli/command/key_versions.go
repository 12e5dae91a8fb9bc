package command

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// AllVersions is like Bytes, but returns the key in each version of its subject, unless --key-schema names one. The key of Bytes is
// the first. unfit has a phrase for each version that cannot encode the key.
func (k *KeyFlags) AllVersions(ctx context.Context, registry RegistryFlags, topic string) (keys [][]byte, unfit []string, err error) {
	if k.schema == "" {
		return [][]byte{k.key}, nil, nil
	}
	named, err := k.encode(ctx, registry, topic)
	if err != nil {
		return nil, nil, err
	}
	keys = [][]byte{named.key}
	if strings.HasSuffix(k.schema, fmt.Sprint(":", named.Version)) {
		return keys, nil, nil
	}
	short := withoutDefaults(named.parsed, k.key)
	for _, number := range named.versions {
		version, parsed, err := named.readVersion(ctx, number)
		if err != nil {
			return nil, nil, fmt.Errorf("read version %d of %s: %w", number, Cell(named.Subject), ExplainRegistry(err))
		}
		data, misfit := parsed.Encode(k.key, schema.Readable)
		if misfit != nil {
			data, err = parsed.Encode(short, schema.Readable)
		}
		key := append(schema.AppendID(nil, version.ID), data...)
		switch {
		case err != nil:
			unfit = append(unfit, fmt.Sprintf("the keys of version %d of %s, which this key does not fit (%v); if it had that "+
				"version, give it in that form, with --key-schema %[2]s:%[1]d", number, named.Subject, misfit))
		case !slices.ContainsFunc(keys, func(other []byte) bool { return bytes.Equal(other, key) }):
			keys = append(keys, key)
		}
	}
	return keys, unfit, nil
}

func (e encodedKey) readVersion(ctx context.Context, number int) (sr.SubjectSchema, *schema.Schema, error) {
	version, err := e.client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), e.Subject, number)
	if err != nil {
		return version, nil, err
	}
	parsed, err := parseVersion(ctx, e.client, version)
	return version, parsed, err
}

// withoutDefaults returns a key without the fields that have their default. A version that lacks only such fields has the same key,
// because readers fill in the defaults. With another value in one of them, that version's record belongs to another key.
func withoutDefaults(s *schema.Schema, key []byte) []byte {
	var fields map[string]json.RawMessage
	whole, err := s.Encode(key, schema.Readable)
	if err != nil || json.Unmarshal(key, &fields) != nil {
		return key
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		rest := maps.Clone(fields)
		delete(rest, name)
		shorter, _ := json.Marshal(rest) // cannot fail
		if data, err := s.Encode(shorter, schema.Readable); err == nil && bytes.Equal(data, whole) {
			fields, key = rest, shorter
		}
	}
	return key
}
