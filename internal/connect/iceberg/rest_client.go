package iceberg

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

// statusLoginExpired is the protocol's own addition to HTTP's codes.
const statusLoginExpired = 419

// restClient sends requests to a REST catalog.
type restClient struct {
	*caller
	http    *http.Client
	server  string // the host and port
	headers map[string]string
	login   *login

	vendsNoKeys atomic.Bool // the catalog answers only if it is not asked for keys
}

type request struct {
	kind    string // as in Call
	purpose string // continues "the catalog refused to"
	url     string
	body    []byte // nil for a GET

	withoutKeys bool // do not ask the catalog to vend any
}

// refusal is a response with the status of an error.
type refusal struct {
	status  int
	message string
}

func (r *refusal) Error() string { return r.message }

// statusOf returns the status of a refusal, or 0.
func statusOf(err error) int {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.status
	}
	return 0
}

func newRESTClient(c *caller, properties connect.Config) (*restClient, error) {
	client := &http.Client{
		Transport: transient.NewTransport(c.host, http.DefaultTransport.(*http.Transport).Clone(), c.host.Silence()*5/3),
		// A redirect would turn a commit into a GET, or take the login elsewhere.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	l, err := newLogin(properties, client)
	if err != nil {
		return nil, err
	}
	r := &restClient{caller: c, http: client, headers: withPrefix(properties, "header."), login: l}
	return r, r.aim(properties["uri"])
}

// aim prepares for requests to an address.
func (r *restClient) aim(uri string) error {
	if err := checkURL(uri); err != nil {
		return fmt.Errorf("invalid address of the catalog: %w", err)
	}
	address, _ := url.Parse(uri)
	r.server = address.Host
	r.login.findKeys(address.Hostname())
	return nil
}

func (r *restClient) describe(q request) string {
	return "the catalog at " + r.server + " to " + q.purpose
}

func (r *restClient) call(ctx context.Context, q request, answer any) error {
	return r.persist(ctx, r.describe(q), func() error { return r.attempt(ctx, q, answer) })
}

// attempt sends a request, and once more if its login is refused and can be renewed.
func (r *restClient) attempt(ctx context.Context, q request, answer any) error {
	for renewed := false; ; renewed = true {
		prepared, secret, err := r.prepare(ctx, q)
		if err != nil {
			return err
		}
		call := Call{Kind: q.kind, Path: prepared.URL.Path, Bytes: int64(len(q.body))}
		err = r.observe(call, func() error { return r.send(prepared, q, secret, answer) })
		status := statusOf(err)
		if status != http.StatusUnauthorized && status != http.StatusForbidden && status != statusLoginExpired {
			return err
		}
		if renewed || !r.login.forget(secret) {
			return fmt.Errorf("%w; %s", err, r.login.remedy())
		}
	}
}

func (r *restClient) prepare(ctx context.Context, q request) (_ *http.Request, secret string, _ error) {
	method := http.MethodGet
	if q.body != nil {
		method = http.MethodPost
	}
	prepared, err := http.NewRequestWithContext(ctx, method, q.url, bytes.NewReader(q.body))
	if err != nil {
		return nil, "", err
	}
	prepared.Header.Set("Accept", "application/json")
	prepared.Header.Set("Content-Type", "application/json")
	prepared.Header.Set("User-Agent", "gregor-connect")
	if !q.withoutKeys && !r.vendsNoKeys.Load() {
		prepared.Header.Set("X-Iceberg-Access-Delegation", "vended-credentials")
	}
	for name, value := range r.headers {
		prepared.Header.Set(name, value)
	}
	if prepared.Header.Get("X-Iceberg-Access-Delegation") == "none" { // a catalog that cannot vend keys may refuse to be asked
		prepared.Header.Del("X-Iceberg-Access-Delegation")
	}
	secret, err = r.login.authorize(prepared, q.body)
	return prepared, secret, err
}

func (r *restClient) send(prepared *http.Request, q request, secret string, answer any) error {
	failed := func(err error) error { return fmt.Errorf("ask %s: %w", r.describe(q), err) }
	response, err := r.http.Do(prepared)
	if err != nil {
		return transient.Network(failed(err))
	}
	defer response.Body.Close()
	body, err := readMetadata(response.Body)
	if errors.Is(err, errTooLarge) {
		return failed(err)
	} else if err != nil {
		return transient.Network(failed(err))
	}
	if response.StatusCode < http.StatusMultipleChoices {
		if err = json.Unmarshal(body, answer); err == nil {
			return nil
		}
		err = failed(fmt.Errorf("the answer is not that of an Iceberg catalog: %w", err))
		if q.kind != "config" && !json.Valid(body) { // the address has worked, so this is a proxy's page
			return &connect.RetryError{Err: err}
		}
		return err
	}
	refused := &refusal{response.StatusCode,
		fmt.Sprintf("the catalog at %s refused to %s: %s %.500q", r.server, q.purpose, response.Status, reason(response, body, secret))}
	// While a catalog restarts, a proxy can lack a route to it. That must not look like a dropped table.
	isFromProxy := refused.status == http.StatusNotFound && !hasErrorObject(body)
	if isFromProxy {
		refused.message += "; that is no Iceberg catalog's answer, so check " + URIOption + " if this lasts"
	}
	if transient.Status(refused.status) || isFromProxy {
		transient.Wait(prepared.Context(), response.Header)
		return &connect.RetryError{Err: refused}
	}
	return refused
}

// hasErrorObject reports whether a body is the protocol's IcebergErrorResponse.
func hasErrorObject(body []byte) bool {
	var parsed struct{ Error map[string]any }
	return json.Unmarshal(body, &parsed) == nil && len(parsed.Error) > 0
}

// reason returns the server's words for a refusal. Some servers quote the token that they refuse.
func reason(response *http.Response, body []byte, secret string) string {
	var parsed struct {
		Message string
		Error   struct{ Message string }
	}
	_ = json.Unmarshal(body, &parsed) // any text will do
	text := cmp.Or(parsed.Error.Message, parsed.Message, response.Header.Get("Location"), strings.TrimSpace(string(body)))
	if secret == "" {
		return text
	}
	return strings.ReplaceAll(text, secret, "(secret)")
}
