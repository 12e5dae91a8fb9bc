package web

// The console reaches the REST API for connectors in two ways: its SQL engine through Connect, and its pages through /connect.

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// Connect implements console.Host.
func (c *webConsole) Connect(ctx context.Context, client console.Client, method, path string, body []byte) (int, []byte) {
	request, err := http.NewRequestWithContext(ctx, method, path, bytes.NewReader(body))
	if err != nil {
		return http.StatusBadRequest, nil
	}
	w := &recorder{header: http.Header{}}
	c.connectors.serveClient(w, request, peerOf(gatewayClient(client)))
	return w.status, w.body.Bytes()
}

// serveConnect serves /connect. The worker knows no masks, so a console's user with masks can give it SQL only through the SQL
// page, which checks them. Programs with their own login are not restricted, as on the Kafka port.
func (c *webConsole) serveConnect(w http.ResponseWriter, r *http.Request) {
	client := c.gate.clientWhenReady(w, r)
	if client == nil {
		return
	}
	roles := c.Roles(console.Client{Principal: principalOf(client), Groups: auth.Groups(client.Groups)})
	hasMasks := len(c.options.Masks) > 0 && !slices.Contains(roles, console.UnmaskedRole)
	if hasMasks && c.isFromConsole(r) && maySetSQL(r) {
		httpapi.NewError(http.StatusForbidden, "the console masks some fields, so it starts and changes queries only on its SQL page").Write(w)
		return
	}
	c.connectors.serveClient(w, r, *client)
}

func (c *webConsole) isFromConsole(r *http.Request) bool {
	if r.Header.Get("X-Requested-With") == "console" {
		return true
	}
	if c.gate.access == nil {
		return false
	}
	user := c.gate.access.session(r)
	return user.User != ""
}

// maxConnectRequest is no less than what the worker accepts.
const maxConnectRequest = 1 << 20

// maySetSQL reports whether a request stores or validates a query's statement or columns, or might. It looks at the options,
// because a class has several spellings, and a patch names none. The body can be read again afterwards.
func maySetSQL(r *http.Request) bool {
	takesConfig := slices.Contains([]string{"connectors", "config", "validate"}, path.Base(r.URL.Path))
	if !takesConfig || r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodDelete {
		return false
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, maxConnectRequest+1))
	r.Body = io.NopCloser(bytes.NewReader(body))
	decode := func(into any) error {
		return json.NewDecoder(textfile.NewReader(bytes.NewReader(body), textfile.Strict)).Decode(into)
	}
	var options map[string]json.RawMessage
	var creation struct{ Config map[string]json.RawMessage }
	if err != nil || decode(&options) != nil || r.Method == http.MethodPost && decode(&creation) != nil {
		return true
	}
	maps.Copy(options, creation.Config)
	return options[wire.QueryOption] != nil || options[wire.QueryTablesOption] != nil
}
