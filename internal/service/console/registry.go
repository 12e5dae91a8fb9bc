package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// Schemas is the schema registry that a console reads.
type Schemas interface {
	// Registry sends a GET request to the schema registry, and returns the status and the body of the response.
	Registry(ctx context.Context, c Client, path string) (int, []byte)
	// Schema returns a schema, or nil if it does not exist or the client may not see it.
	Schema(ctx context.Context, c Client, of schema.Identity) (*schema.Schema, error)
}

// Registry is the schema registry of a console that runs outside a node.
type Registry interface {
	Schemas
	// Send sends a request, and returns the status and the body of the response. The path is encoded as in a URL, and
	// includes the query.
	Send(ctx context.Context, method, path string, body []byte) (int, []byte)
}

// registryPath is where the console's pages expect the registry's REST API.
const registryPath = "/registry"

// registry returns the schema registry, or nil if the console has none.
func (c *Console) registry() Schemas {
	if c.Host != nil {
		return c.Host
	}
	return c.Registry
}

// describeSession is like session, but also offers the pages for schemas outside a node.
func (c *call) describeSession() (Session, error) {
	s, err := c.session()
	if c.Host == nil && c.Registry != nil {
		s.Features = append(s.Features, "schemas")
	}
	return s, err
}

// forwardToRegistry passes a request from the console's pages on to Options.Registry.
func (c *Console) forwardToRegistry(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	steps := strings.Split(strings.TrimPrefix(r.URL.Path, registryPath+"/"), "/")
	reads := r.Method == http.MethodGet || r.Method == http.MethodPost && steps[0] == "compatibility"
	switch {
	case c.Registry == nil:
		WriteError(w, &Error{Status: http.StatusNotFound, Code: "not_found", Message: "this console has no schema registry",
			Hint: "start it with --registry URL"})
		return
	case slices.ContainsFunc(steps, func(s string) bool { return strings.HasPrefix(s, "..") }): // could leave /compatibility
		WriteError(w, explain(invalid("", "invalid path %q", r.URL.Path)))
		return
	case !reads && c.ReadOnly:
		WriteError(w, &Error{Status: http.StatusForbidden, Code: "read_only", Message: "this console is read-only",
			Hint: "start it with --allow-changes"})
		return
	}
	body, release, err := c.bodies.Read(w, r)
	defer release()
	if err != nil {
		WriteError(w, explain(err))
		return
	}
	status, answer := c.Registry.Send(r.Context(), r.Method, strings.TrimPrefix(r.URL.RequestURI(), registryPath), body)
	w.Header().Set("Content-Type", "application/json") // whatever the registry sends, the browser must not run it
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(answer)
}
