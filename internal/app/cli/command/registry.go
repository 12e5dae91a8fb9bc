package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/service/lookup"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// RegistryFlags holds the flags that locate the schema registry. Commands use the same credentials for the registry as
// for brokers.
type RegistryFlags struct {
	Connection
	URL string
}

// RegistryVariable is the environment variable that commands read if --registry is not set.
const RegistryVariable = "GREGOR_REGISTRY"

// RegistryHelp is the help for --registry.
const RegistryHelp = "`URL` of the schema registry (default $" + RegistryVariable + ",\nor the cluster's own, or " + setup.RegistryAddress + ")"

// Flag adds --registry to a command and its subcommands.
func (r *RegistryFlags) Flag(c *cobra.Command) {
	f := c.PersistentFlags()
	f.StringVar(&r.URL, "registry", "", RegistryHelp)
	_ = c.RegisterFlagCompletionFunc("registry", cobra.NoFileCompletions)
}

// Locate returns the registry's address and login. A user and a password in the URL replace those for the brokers.
func (r *RegistryFlags) Locate() (Service, error) {
	to, err := r.ServiceOf(RegistryAPI, r.URL, RegistryVariable, r.Environment().Defaults.Registry)
	if err != nil {
		return to, err
	}
	if !strings.Contains(to.URL, "://") {
		to.URL = "http://" + to.URL
	}
	if u, err := url.Parse(to.URL); err == nil && u.User != nil {
		to.User = u.User.Username()
		to.Password, _ = u.User.Password()
		u.User = nil
		to.URL = u.String()
	}
	return to, nil
}

// Client returns a schema registry client.
func (r *RegistryFlags) Client() (*sr.Client, error) {
	to, err := r.Locate()
	if err != nil {
		return nil, err
	}
	client := &http.Client{Timeout: r.Timeout}
	if to.IsGuess {
		client.Transport = r.Transport(RegistryAPI, to)
	} else if to.TLS != nil {
		client.Transport = &http.Transport{TLSClientConfig: to.TLS, Proxy: http.ProxyFromEnvironment}
	}
	return sr.NewClient(sr.URLs(to.URL), sr.PreReq(to.Authorize), sr.HTTPClient(client))
}

// ExplainRegistry turns an error response from the registry into an error that contains just the response's message. If
// no registry is listening at the address, it suggests what to do.
func ExplainRegistry(err error) error {
	var response *sr.ResponseError
	var answer struct {
		Message string `json:"message"`
	}
	if wrong, ok := errors.AsType[WrongServiceError](err); ok {
		return wrong
	}
	if !errors.As(err, &response) {
		var failed *url.Error
		if IsRefused(err) && errors.As(err, &failed) {
			if at, invalid := url.Parse(failed.URL); invalid == nil {
				return fmt.Errorf("cannot connect to %s://%s: connection refused; start a node with \"gregor start\", or choose another schema registry with --registry URL", at.Scheme, at.Host)
			}
		}
		return err
	}
	if json.Unmarshal(response.Raw, &answer) == nil && answer.Message != "" {
		return errors.New(answer.Message)
	}
	return fmt.Errorf("the schema registry rejected the request: %s", strings.TrimSpace(string(response.Raw)))
}

// FindSchema returns a schema with its references resolved, or nil if the registry does not have that schema.
func FindSchema(ctx context.Context, client *sr.Client, of schema.Identity) (*schema.Schema, error) {
	s, missing, err := lookup.Registry{Client: client, Explain: ExplainRegistry}.Schema(ctx, of)
	if missing {
		return nil, nil
	}
	return s, err
}
