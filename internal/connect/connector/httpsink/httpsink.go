// Package httpsink implements a connector that sends records to an HTTP server.
//
// It understands the configuration of Aiven's HTTP sink connector, and the most common options of Confluent's HTTP sink
// connector. It sends each partition's records sequentially, so records with the same key arrive in order.
package httpsink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

// Plugins returns the connectors.
func Plugins(version string) []*connect.Plugin {
	batches, login := "Batches", "Login"
	common := []connect.Option{
		{Name: rejectOption, Type: connect.ListOption, Importance: "LOW", Check: checkStatuses,
			Doc: "Statuses with which the server always blames the record, such as 404. The connector then rejects it."},
		{Name: "batch.prefix", Group: batches, Doc: "The text before the records when batching is enabled."},
		{Name: "batch.suffix", Group: batches, Doc: "The text after the records when batching is enabled."},
		{Name: "oauth2.client.id", Group: login, Doc: "The connector's OAuth client id."},
		{Name: "oauth2.client.secret", Type: connect.PasswordOption, Group: login, Doc: "The connector's OAuth client secret."},
		{Name: "oauth2.client.scope", Group: login, Doc: "The scope of the tokens that the connector asks for."},
	}
	return []*connect.Plugin{
		{
			Class: "io.aiven.kafka.connect.http.HttpSinkConnector", Version: version, Check: check(aiven), Others: aivenOthers,
			Probe: prober(aiven),
			Sink: func(ctx context.Context, config connect.Config) (connect.Sink, error) {
				return newSink(ctx, aiven(config))
			},
			Options: append([]connect.Option{
				address("http.url"), method("http.method"),
				{Name: "http.timeout", Type: connect.IntOption, Default: "30", Importance: "LOW", Doc: "How many seconds the connector waits for a response."},
				{Name: "http.headers.content.type", Doc: "The body's content type; application/json by default."},
				{Name: "http.headers.additional", Type: connect.ListOption, Doc: "Additional headers, such as X-Topic:${topic},X-Source:kafka."},
				{Name: "http.authorization.type", Default: "none", Allowed: []string{"none", "static", "oauth2"}, Group: login, Doc: "How the connector logs in: with a fixed header, or with tokens from an OAuth provider."},
				{Name: "http.headers.authorization", Type: connect.PasswordOption, Group: login, Doc: "The Authorization header, if the authorization type is \"static\"."},
				{Name: "oauth2.access.token.url", Group: login, Doc: "The URL of the OAuth token endpoint.", Check: checkURL},
				loginMode("oauth2.client.authorization.mode"), tokenProperty("oauth2.response.token.property"),
				{Name: "batching.enabled", Type: connect.BoolOption, Default: "false", Group: batches, Doc: "Whether a request can contain several records."},
				{Name: "batch.max.size", Type: connect.IntOption, Default: "500", Group: batches, Doc: "The maximum number of records in a request."},
				{Name: "batch.separator", Default: "\n", Group: batches, Doc: "The text between two records."},
			}, common...),
		},
		{
			Class: "io.confluent.connect.http.HttpSinkConnector", Version: version, Check: check(confluent), Others: confluentOthers,
			Probe: prober(confluent),
			Sink: func(ctx context.Context, config connect.Config) (connect.Sink, error) {
				return newSink(ctx, confluent(config))
			},
			Options: append([]connect.Option{
				address("http.api.url"), method("request.method"),
				{Name: "http.request.timeout.ms", Type: connect.IntOption, Default: "30000", Importance: "LOW", Doc: "How long the connector waits for a response."},
				{Name: "headers", Doc: "Headers, such as X-Topic:${topic}|X-Source:kafka."},
				{Name: "header.separator", Default: "|", Importance: "LOW", Doc: "The text between two headers."},
				{Name: "auth.type", Default: "NONE", Allowed: []string{"NONE", "BASIC", "OAUTH2", "none", "basic", "oauth2"}, Group: login, Doc: "How the connector logs in."},
				{Name: "connection.user", Group: login, Doc: "The user name for BASIC authentication."},
				{Name: "connection.password", Type: connect.PasswordOption, Group: login, Doc: "The password for BASIC authentication."},
				{Name: "oauth2.token.url", Group: login, Doc: "The URL of the OAuth token endpoint.", Check: checkURL},
				loginMode("oauth2.client.auth.mode"), tokenProperty("oauth2.token.property"),
				{Name: "behavior.on.null.values", Default: "fail", Allowed: []string{"fail", "ignore", "log", "delete", "FAIL", "IGNORE", "LOG", "DELETE"}, Doc: "What to do with records that have no value. ignore and log skip them, delete sends a DELETE request, and fail leaves the decision to errors.tolerance."},
				{Name: "behavior.on.error", Default: "fail", Allowed: []string{"fail", "ignore", "log", "FAIL", "IGNORE", "LOG"}, Doc: "What to do with records that the server rejects. ignore and log skip them, and fail leaves the decision to errors.tolerance."},
				{Name: "batch.json.as.array", Type: connect.BoolOption, Default: "false", Group: batches, Doc: "Whether the body is a JSON array of records."},
				{Name: "batch.max.size", Type: connect.IntOption, Default: "1", Group: batches, Doc: "The maximum number of records in a request."},
				{Name: "batch.separator", Default: ",", Group: batches, Doc: "The text between two records."},
			}, common...),
		},
	}
}

func address(name string) connect.Option {
	return connect.Option{Name: name, Required: true, Importance: "HIGH", Doc: "The URL to send records to. ${topic} and ${key} are replaced with the record's topic and key.", Check: checkURL}
}

func method(name string) connect.Option {
	return connect.Option{Name: name, Default: "POST", Allowed: []string{"POST", "PUT", "PATCH", "DELETE"}, Doc: "The HTTP request method."}
}

func loginMode(name string) connect.Option {
	return connect.Option{Name: name, Default: "header", Allowed: []string{"header", "url", "HEADER", "URL"}, Importance: "LOW", Group: "Login", Doc: "Whether a token request has the client id and secret in a header, or URL-encoded in its body."}
}

func tokenProperty(name string) connect.Option {
	return connect.Option{Name: name, Default: "access_token", Importance: "LOW", Group: "Login", Doc: "The field of the OAuth provider's response that contains the token."}
}

const rejectOption = "reject.on.status.codes"

func checkStatuses(text string) error {
	for _, item := range (connect.Config{"": text}).List("") {
		if status, err := strconv.Atoi(item); err != nil || status < 400 || status > 599 {
			return errors.New("use statuses from 400 to 599, such as 404,409")
		}
	}
	return nil
}

func checkURL(text string) error {
	if u, err := url.Parse(text); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errors.New("use a URL such as https://example.org/orders")
	}
	return nil
}

// settings are the options of either connector, in a common form.
type settings struct {
	url, method               string
	headers                   [][2]string
	timeout                   time.Duration
	batch                     int // the maximum number of records in a request
	prefix, separator, suffix string
	login                     *login   // nil without OAuth
	usesKey                   bool     // whether the URL or headers contain the record key
	array                     bool     // whether the body is a JSON array
	nulls                     string   // behavior.on.null.values, in lower case
	skipErrors                bool     // whether to skip the records that the server rejects
	rejecting                 []string // rejectOption
}

func aiven(config connect.Config) settings {
	s := settings{
		url: config["http.url"], method: config["http.method"], timeout: time.Duration(config.Int("http.timeout")) * time.Second, batch: 1,
		prefix: config["batch.prefix"], separator: config["batch.separator"], suffix: config["batch.suffix"], headers: headers(config["http.headers.additional"], ","),
	}
	if contentType := config["http.headers.content.type"]; contentType != "" {
		s.headers = append(s.headers, [2]string{"Content-Type", contentType})
	}
	if config.Bool("batching.enabled") {
		s.batch = max(config.Int("batch.max.size"), 1)
	}
	switch config["http.authorization.type"] {
	case "static":
		s.headers = append(s.headers, [2]string{"Authorization", config["http.headers.authorization"]})
	case "oauth2":
		s.login = newLogin(config, config["oauth2.access.token.url"], config["oauth2.client.authorization.mode"], config["oauth2.response.token.property"])
	}
	return s.complete(config)
}

func confluent(config connect.Config) settings {
	s := settings{
		url: config["http.api.url"], method: config["request.method"], timeout: config.Milliseconds("http.request.timeout.ms"), batch: max(config.Int("batch.max.size"), 1),
		prefix: config["batch.prefix"], separator: config["batch.separator"], suffix: config["batch.suffix"], headers: headers(config["headers"], config["header.separator"]),
		array: config.Bool("batch.json.as.array"), nulls: strings.ToLower(config["behavior.on.null.values"]),
		skipErrors: !strings.EqualFold(cmp.Or(config["behavior.on.error"], "fail"), "fail"),
	}
	if s.array && s.prefix != "[" {
		s.prefix, s.separator, s.suffix = s.prefix+"[", ",", "]"+s.suffix
	}
	switch strings.ToUpper(config["auth.type"]) {
	case "BASIC":
		r := http.Request{Header: http.Header{}}
		r.SetBasicAuth(config["connection.user"], config["connection.password"])
		s.headers = append(s.headers, [2]string{"Authorization", r.Header.Get("Authorization")})
	case "OAUTH2":
		s.login = newLogin(config, config["oauth2.token.url"], config["oauth2.client.auth.mode"], config["oauth2.token.property"])
	}
	return s.complete(config)
}

func (s settings) complete(config connect.Config) settings {
	s.rejecting = config.List(rejectOption)
	s.usesKey = strings.Contains(fmt.Sprint(s.url, s.headers), "${key}")
	return s
}

func headers(text, separator string) (all [][2]string) {
	for part := range strings.SplitSeq(text, separator) {
		if name, value, ok := strings.Cut(part, ":"); ok {
			all = append(all, [2]string{strings.TrimSpace(name), strings.TrimSpace(value)})
		}
	}
	return all
}

// check returns the connect.Plugin.Check function for a connector whose options are parsed by settingsOf.
func check(settingsOf func(connect.Config) settings) func(context.Context, connect.Config) (map[string]string, error) {
	return func(_ context.Context, config connect.Config) (map[string]string, error) {
		s := settingsOf(config)
		if s.batch > 1 && s.usesKey {
			return map[string]string{"batch.max.size": "it must be 1, because the URL or the headers contain ${key}, and the records in a batch can have different keys"}, nil
		}
		if s.login != nil && s.login.provider.TokenURL == "" {
			return map[string]string{"oauth2.client.id": "the token endpoint is missing; set oauth2.access.token.url for Aiven's connector, or oauth2.token.url for Confluent's"}, nil
		}
		return nil, nil
	}
}

const (
	// maxRequests is the number of requests that a task sends concurrently.
	maxRequests = 16
	// retryPause is the pause after an error, if the server has accepted other records since the previous error.
	retryPause = 100 * time.Millisecond
)

// sink sends records.
type sink struct {
	settings
	client *http.Client
	values convert.Plain
	host   host.Host

	// These fields track the current batch. After an error, Put receives the same batch again and resumes where it left
	// off.
	pending  []*queue // one for each partition
	mu       sync.Mutex
	rejected connect.Rejected
}

// queue contains a partition's records that have not been written yet.
type queue struct{ items []item }

func newSink(ctx context.Context, s settings) (connect.Sink, error) {
	return &sink{settings: s, client: newClient(ctx, s), values: convert.NewPlain(), host: host.Of(ctx)}, nil
}

// newClient returns the client for the server, and gives it to the login too.
func newClient(ctx context.Context, s settings) *http.Client {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = maxRequests
	client := &http.Client{Transport: transient.NewTransport(host.Of(ctx), transport, 0), Timeout: s.timeout, CheckRedirect: checkRedirect}
	if s.login != nil {
		s.login.provider.HTTP = client
	}
	return client
}

var errRedirects = errors.New("too many redirects")

// checkRedirect stops at redirects that turn a request into a GET request without its body. Following such a redirect
// would lose the records even though the response reports success.
func checkRedirect(next *http.Request, previous []*http.Request) error {
	if next.Method != previous[0].Method {
		return http.ErrUseLastResponse
	}
	if len(previous) >= 10 {
		return errRedirects
	}
	return nil
}

func (s *sink) Close() error {
	s.client.CloseIdleConnections()
	return nil
}

func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	if s.rejected == nil {
		s.prepare(records)
	}
	for {
		before := s.remaining()
		err := s.writeAll(ctx)
		if err == nil {
			break
		}
		if !transient.Is(err) || s.remaining() == before || ctx.Err() != nil {
			return err
		}
		// The server has accepted some records, so retry here after a short pause. Returning the error would make the
		// worker retry, and its backoff grows with each error.
		select {
		case <-ctx.Done():
		case <-time.After(retryPause):
		}
	}
	rejected := s.rejected
	s.pending, s.rejected = nil, nil
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

// remaining returns the number of records that have not been written yet.
func (s *sink) remaining() (count int) {
	for _, q := range s.pending {
		count += len(q.items)
	}
	return count
}

// writeAll writes the records of all partitions. An error stops only the partition in which it occurs. A permanent error
// takes precedence over temporary ones.
func (s *sink) writeAll(ctx context.Context) (err error) {
	var group errgroup.Group
	group.SetLimit(maxRequests)
	failures := make([]error, len(s.pending))
	for i, q := range s.pending {
		group.Go(func() error {
			failures[i] = host.Guard(func() error { return s.drain(ctx, q) })
			return failures[i]
		})
	}
	err = group.Wait()
	for _, failure := range failures {
		if failure != nil && !transient.Is(failure) {
			return failure
		}
	}
	return err
}

// drain writes the records of a partition. A deletion needs a request of its own.
func (s *sink) drain(ctx context.Context, q *queue) error {
	for len(q.items) > 0 {
		count := 1
		for count < min(s.batch, len(q.items)) && q.items[0].record.Value != nil && q.items[count].record.Value != nil {
			count++
		}
		if err := s.write(ctx, q, count); err != nil {
			return err
		}
	}
	return nil
}

// prepare splits a batch into one queue per partition.
func (s *sink) prepare(records []*connect.Record) {
	s.rejected = connect.Rejected{}
	queues := map[connect.Partition]*queue{}
	for i, r := range records {
		if r.Value == nil && (s.nulls == "ignore" || s.nulls == "log") {
			s.host.SkipRecord(r, errNoValue)
			continue
		}
		one, err := s.item(r)
		if err != nil {
			s.rejected[i] = err
			continue
		}
		one.index = i
		partition := connect.Partition{Topic: r.Topic, Number: *r.Partition}
		if queues[partition] == nil {
			queues[partition] = &queue{}
			s.pending = append(s.pending, queues[partition])
		}
		queues[partition].items = append(queues[partition].items, one)
	}
}

// GroupSize makes the worker give each partition enough records for a full request.
func (s *sink) GroupSize() int { return s.batch }
