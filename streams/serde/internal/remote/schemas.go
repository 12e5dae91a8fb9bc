package remote

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/url"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde"
)

// The registry's error codes for things that do not exist.
const (
	CodeNoSubject = 40401
	CodeNoVersion = 40402
	CodeNoSchema  = 40403
)

// Entry is a schema in a request or response of the REST API.
type Entry struct {
	ID         int           `json:"id,omitempty"`
	Version    int           `json:"version,omitempty"`
	Format     schema.Format `json:"schemaType,omitempty"`
	Text       string        `json:"schema"`
	References []Reference   `json:"references,omitempty"`
}

// Reference is schema.Reference in the REST API.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// Stored converts the entry for schema.Load.
func (e Entry) Stored() schema.Stored {
	stored := schema.Stored{Format: cmp.Or(e.Format, schema.Avro), Text: e.Text}
	for _, r := range e.References {
		stored.References = append(stored.References, schema.Reference(r))
	}
	return stored
}

// Source is a schema that a serde writes.
type Source struct {
	Schema  *schema.Schema
	name    string
	imports []*Source
	// fingerprint changes when the schema's id does. Applications store it, so its definition must not change.
	fingerprint string
}

// Parse validates a schema. Other schemas import it by its name.
func Parse(format schema.Format, name, text string, imports ...*Source) (*Source, error) {
	source := schema.Source{Format: format, Name: name, Text: text, Lenient: true}
	hash := sha256.New()
	for _, imported := range imports {
		source.Imports = append(source.Imports, imported.Schema)
		fmt.Fprintln(hash, imported.fingerprint)
	}
	parsed, err := schema.Parse(source)
	if err != nil {
		return nil, fmt.Errorf("invalid schema: %w", err)
	}
	fmt.Fprintln(hash, format, parsed.Canonical())
	return &Source{Schema: parsed, name: name, imports: imports, fingerprint: fmt.Sprintf("%.8x", hash.Sum(nil))}, nil
}

// fetch returns the schema with the given id.
func (c *Client) fetch(id int, format schema.Format) (*schema.Schema, error) {
	entry, err := c.call(fmt.Sprintf("/schemas/ids/%d", id), nil)
	if hasCode(err, CodeNoSchema) {
		return nil, fmt.Errorf("the registry has no schema with the id %d, or the user may not describe its subject", id)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", serde.ErrUnavailable, err)
	}
	stored := entry.Stored()
	if stored.Format != format {
		return nil, fmt.Errorf("the schema has the type %q, but the serde reads %s", stored.Format, format)
	}
	parsed, err := schema.Load(stored, func(r schema.Reference) (schema.Stored, error) {
		entry, err := c.call(fmt.Sprintf("/subjects/%s/versions/%d?deleted=true", url.PathEscape(r.Subject), r.Version), nil)
		if err != nil {
			return schema.Stored{}, fmt.Errorf("fetch version %d of subject %q: %w", r.Version, r.Subject, err)
		}
		return entry.Stored(), nil
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", serde.ErrUnavailable, err)
	}
	return parsed, nil
}

// internalSubject returns the subject for a schema in stores and internal topics. Each schema has its own, because a
// serde does not know which store it serves, and unrelated schemas in one subject would be refused as incompatible.
func (c *Client) internalSubject(s *Source) string {
	return c.applicationID + "-schema-" + s.fingerprint
}

// register returns the entry of a schema in a subject, and registers the schema and its imports if necessary. It adds
// the imports to done, because several files can import the same one.
func (c *Client) register(s *Source, subject string, done map[*Source]Reference) (Entry, error) {
	entry := Entry{Format: s.Schema.Format(), Text: s.Schema.Canonical()}
	for _, imported := range s.imports {
		if _, isDone := done[imported]; !isDone {
			importSubject := imported.name // as in Confluent's serializers
			if subject == c.internalSubject(s) {
				importSubject = c.internalSubject(imported)
			}
			registered, err := c.register(imported, importSubject, done)
			if err != nil {
				return Entry{}, err
			}
			done[imported] = Reference{Name: imported.name, Subject: importSubject, Version: registered.Version}
		}
		entry.References = append(entry.References, done[imported])
	}
	registered, err := c.findOrAdd(subject, entry)
	if err != nil {
		return Entry{}, fmt.Errorf("%w: register a schema for subject %q: %w", serde.ErrUnavailable, subject, err)
	}
	return registered, nil
}

// findOrAdd looks for the schema first, because that needs no permission to change the subject.
func (c *Client) findOrAdd(subject string, entry Entry) (Entry, error) {
	body, err := json.Marshal(entry)
	if err != nil {
		return Entry{}, err
	}
	path := "/subjects/" + url.PathEscape(subject)
	found, err := c.call(path, body)
	if !hasCode(err, CodeNoSubject) && !hasCode(err, CodeNoSchema) {
		return found, err
	}
	added, err := c.call(path+"/versions", body)
	if err != nil || added.Version > 0 {
		return added, err
	}
	return c.call(path, body) // older registries return only the id
}
