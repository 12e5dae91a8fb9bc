// Package lookup reads schemas, with all that they refer to, from a registry's REST API. The command line, the console
// and the converters share it, so that an id means the same schema to all of them.
package lookup

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// Registry is a client of a registry.
type Registry struct {
	Client *sr.Client
	// Explain converts the errors of requests. It sees neither flaws of a schema, nor schema.ErrAmbiguous.
	Explain func(error) error
}

// Schema returns the schema with an identity. If the registry has none, missing is set as well as the error.
func (r Registry) Schema(ctx context.Context, of schema.Identity) (s *schema.Schema, missing bool, err error) {
	var found sr.SubjectSchema
	err = r.Client.Do(naming(ctx, of), http.MethodGet, fmt.Sprintf("/schemas/ids/%d", of.ID), nil, &found)
	refused, isAnswer := errors.AsType[*sr.ResponseError](err)
	switch {
	case isAnswer && refused.ErrorCode == schema.CodeAmbiguous:
		return nil, false, fmt.Errorf("%w: %s", schema.ErrAmbiguous, refused.Message)
	case err != nil:
		return nil, isAnswer && refused.StatusCode == http.StatusNotFound, r.Explain(err)
	}
	if found.Subject == "" { // older registries do not say where they found it
		found.Subject = of.Subject
	}
	s, err = r.Load(ctx, found)
	return s, false, err
}

// naming returns a context for a request about an id, which tells the registry the rest of the identity.
func naming(ctx context.Context, of schema.Identity) context.Context {
	ctx = sr.WithParams(ctx, sr.Subject(of.Subject))
	if of.Assumed {
		ctx = sr.WithParams(ctx, sr.RawParams(url.Values{"unique": {"true"}}))
	}
	return ctx
}

// Load parses a version that the registry has returned. The versions that it refers to may be marked as deleted, because
// records outlive their schemas.
func (r Registry) Load(ctx context.Context, found sr.SubjectSchema) (*schema.Schema, error) {
	return schema.Load(stored(found), func(to schema.Reference) (schema.Stored, error) {
		target, err := r.Client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), to.Subject, to.Version)
		if err != nil {
			return schema.Stored{}, r.Explain(err)
		}
		target.Subject = to.Subject
		return stored(target), nil
	})
}

// stored converts a version. A reference without a context means the version's own.
func stored(v sr.SubjectSchema) schema.Stored {
	s := schema.Stored{Format: schema.Format(v.Type.String()), Text: v.Schema.Schema}
	context, named := schema.ContextOf(v.Subject)
	for _, r := range v.References {
		if named {
			r.Subject = schema.Qualify(context, r.Subject)
		}
		s.References = append(s.References, schema.Reference(r))
	}
	return s
}
