// Package registry connects the serdes of the packages avro, protobuf and jsonschema to a schema registry: Gregor's, or
// any other with Confluent's REST API.
//
// A serde sends a request when it first reads a schema id, and when it first writes for a subject. While the registry
// is down, it waits and logs warnings. Failures that are not the record's fault wrap serde.ErrUnavailable.
//
// The subjects of an output topic are TOPIC-key and TOPIC-value. Schemas of stores and internal topics have the subjects
// APPLICATION-schema-HASH.
package registry

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/streams/serde/internal/remote"
)

// Config configures a Client.
type Config struct {
	// URL is the address of the registry, such as "http://127.0.0.1:8081" (schema.registry.url). If it lists several,
	// separated by commas, the client tries them in turn. Required.
	URL string
	// ApplicationID is the id of the stream application. It prefixes the subjects of its state. Required.
	ApplicationID string
	// User and Password are the login for HTTP basic authentication. They override a login in the URL.
	User, Password string
	// TLS configures connections to https URLs. By default, the client trusts the system's root certificates.
	TLS *tls.Config
	// ClientFile names a Java client's properties file, such as the one that "gregor user create" writes. It supplies
	// the login and the TLS settings, unless the fields above do.
	ClientFile string
	// Logger receives the warnings during an outage. The default is slog.Default().
	Logger *slog.Logger
}

// A Client is the connection that serdes share. It is safe for concurrent use.
type Client remote.Client

// NewClient returns a client, without contacting the registry. When ctx ends, its serdes stop retrying, and wait at most
// three seconds for an answer. Pass the context that you pass to App.Run.
func NewClient(ctx context.Context, c Config) (*Client, error) {
	if c.ApplicationID == "" {
		return nil, errors.New("registry: Config.ApplicationID is required")
	}
	var tokens *kit.OAuth
	if c.ClientFile != "" {
		var err error
		if tokens, err = c.readClientFile(); err != nil {
			return nil, fmt.Errorf("registry: read Config.ClientFile: %w", err)
		}
	}
	var servers []*url.URL
	for address := range strings.SplitSeq(c.URL, ",") {
		server, err := c.parseURL(address)
		if err != nil {
			return nil, fmt.Errorf("registry: %w", err)
		}
		servers = append(servers, server)
	}
	client := remote.NewClient(ctx, c.ApplicationID, servers, c.TLS, cmp.Or(c.Logger, slog.Default()))
	if tokens != nil {
		client.UseTokens(tokens.Authorize)
	}
	return (*Client)(client), nil
}

// parseURL does not quote an invalid address, because it can contain a password.
func (c *Config) parseURL(address string) (*url.URL, error) {
	server, err := url.Parse(strings.TrimRight(strings.TrimSpace(address), "/"))
	isWeb := err == nil && server.Hostname() != "" && (server.Scheme == "http" || server.Scheme == "https")
	if !isWeb || strings.ContainsAny(address, "?#") {
		return nil, errors.New("invalid Config.URL: use http://HOST:PORT or https://HOST:PORT, with or without a path")
	}
	if c.TLS != nil && server.Scheme == "http" {
		return nil, fmt.Errorf("the settings ask for TLS, but %s is not encrypted: use https", server.Redacted())
	}
	if c.User != "" {
		server.User = url.UserPassword(c.User, c.Password)
	}
	return server, nil
}

func (c *Config) readClientFile() (tokens *kit.OAuth, _ error) {
	keys, err := textfile.Read(c.ClientFile, config.ParseProperties)
	if err != nil {
		return nil, err
	}
	if keys, err = kit.ProvideAll(keys, kit.IsConnectionKey); err != nil {
		return nil, err
	}
	connection, err := kit.ClientProperties(keys)
	if err != nil {
		return nil, err
	}
	if c.User == "" {
		c.User, c.Password, _ = strings.Cut(keys["basic.auth.user.info"], ":")
	}
	if c.User == "" && connection.SASL != nil {
		c.User, c.Password, tokens = connection.SASL.User, connection.SASL.Password, connection.SASL.OAuth
	}
	if c.TLS == nil && connection.TLS != nil {
		c.TLS, err = connection.TLS.Config()
	}
	return tokens, err
}
