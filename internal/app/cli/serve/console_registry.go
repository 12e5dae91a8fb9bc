package serve

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// maxRegistryAnswer limits the size of a response that the console passes on.
const maxRegistryAnswer = 64 << 20

// consoleRegistry implements console.Registry for a registry at a URL.
type consoleRegistry struct {
	command.Service
	client  *sr.Client
	web     *http.Client
	timeout time.Duration
}

// openRegistry returns the registry for "gregor console", after checking that it answers.
func openRegistry(ctx context.Context, r *command.RegistryFlags) (*consoleRegistry, error) {
	to, err := r.Locate()
	if err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = to.TLS
	g := &consoleRegistry{Service: to, web: &http.Client{Transport: transport}, timeout: r.Timeout}
	if g.client, err = r.Client(); err != nil {
		return nil, err
	}
	if _, err := g.subjects(ctx); err != nil {
		return nil, fmt.Errorf("list the subjects of the schema registry: %w", err)
	}
	return g, nil
}

// subjects implements monitor.Options.Subjects.
func (g *consoleRegistry) subjects(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	subjects, err := g.client.Subjects(ctx)
	slices.Sort(subjects)
	return subjects, command.ExplainRegistry(err)
}

// Schema implements console.Schemas.
func (g *consoleRegistry) Schema(ctx context.Context, _ console.Client, of schema.Identity) (*schema.Schema, error) {
	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	return command.FindSchema(ctx, g.client, of)
}

// Registry implements console.Schemas.
func (g *consoleRegistry) Registry(ctx context.Context, _ console.Client, path string) (int, []byte) {
	return g.Send(ctx, http.MethodGet, path, nil)
}

// Send implements console.Registry.
func (g *consoleRegistry) Send(ctx context.Context, method, path string, body []byte) (int, []byte) {
	status, answer, err := g.send(ctx, method, path, body)
	if status == http.StatusUnauthorized { // the pages would ask for a login, which this console does not have
		err = fmt.Errorf("the schema registry does not accept the credentials of user %q", g.User)
		if g.User == "" && g.OAuth != nil {
			err = errors.New("the schema registry does not accept the OAuth token")
		}
	}
	if err != nil {
		answer, _ = json.Marshal(map[string]string{"message": command.ExplainRegistry(err).Error()}) // strings can always be encoded
		return http.StatusBadGateway, answer
	}
	return status, answer
}

func (g *consoleRegistry) send(ctx context.Context, method, path string, body []byte) (status int, answer []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, g.URL+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	if err := g.Authorize(request); err != nil {
		return 0, nil, err
	}
	response, err := g.web.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	if answer, err = io.ReadAll(io.LimitReader(response.Body, maxRegistryAnswer+1)); len(answer) > maxRegistryAnswer {
		err = fmt.Errorf("the schema registry's response is larger than %d bytes", maxRegistryAnswer)
	}
	return response.StatusCode, answer, err
}
