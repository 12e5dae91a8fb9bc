package apptest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/console"
)

// Browser sends requests to a node's HTTP port.
type Browser struct {
	T      *testing.T
	Daemon *daemon.Daemon
	Client *http.Client
	Header []string // alternating names and values
}

// StartConsole starts a node with key=value settings, and returns a browser for it.
func StartConsole(t *testing.T, settings ...string) *Browser {
	static := config.Static{"listeners": "127.0.0.1:0", "offsets.topic.num.partitions": "1"}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		static[key] = value
	}
	return &Browser{T: t, Daemon: StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static}), Client: new(http.Client)}
}

// With returns a browser that also sends the given headers.
func (b Browser) With(header ...string) *Browser {
	b.Header = append(header, b.Header...)
	return &b
}

// Open sends a request such as "GET /v1/topics".
func (b *Browser) Open(request, body string) *http.Response {
	b.T.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(b.T.Context(), method, b.Daemon.Web.URL()+path, strings.NewReader(body))
	if err != nil {
		b.T.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(b.Header); i += 2 {
		r.Header.Set(b.Header[i], b.Header[i+1])
	}
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	response, err := b.Client.Do(r)
	if err != nil {
		b.T.Fatalf("%s: %v", request, err)
	}
	b.T.Cleanup(func() { _ = response.Body.Close() })
	return response
}

// Text returns the status and the body of a response.
func (b *Browser) Text(request, body string) string {
	b.T.Helper()
	response := b.Open(request, body)
	text, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(text))
}

// Want checks that a response contains all parts.
func (b *Browser) Want(request, body string, parts ...string) string {
	b.T.Helper()
	got := b.Text(request, body)
	for _, part := range parts {
		if !strings.Contains(got, part) {
			b.T.Errorf("%s %s: %q is missing from %.1500s", request, body, part, got)
		}
	}
	return got
}

// Until refreshes the console's snapshot of the cluster and repeats a request until the response contains part.
func (b *Browser) Until(request, part string) {
	b.T.Helper()
	for deadline := time.Now().Add(30 * time.Second); !strings.Contains(b.Text(request, ""), part); {
		if _, err := b.Daemon.Web.Monitor().Refresh(b.T.Context()); err != nil || time.Now().After(deadline) {
			b.T.Fatalf("%s: %q never appeared in %s", request, part, b.Text(request, ""))
		}
	}
}

// Fetch decodes a successful response, and checks that no list in it is null.
func Fetch[T any](b *Browser, request, body string) (result T) {
	b.T.Helper()
	text, ok := strings.CutPrefix(b.Text(request, body), "200 ")
	if err := json.Unmarshal([]byte(text), &result); err != nil || !ok {
		b.T.Fatalf("%s: %s: %v", request, text, err)
	}
	var check func(v reflect.Value, name string)
	check = func(v reflect.Value, name string) {
		switch v = reflect.Indirect(v); v.Kind() {
		case reflect.Struct:
			for f, value := range v.Fields() {
				if f.IsExported() && !(strings.Contains(string(f.Tag), "omitempty") && value.IsZero()) {
					check(value, f.Name)
				}
			}
		case reflect.Slice:
			if v.IsNil() {
				b.T.Errorf("%s: %s is null", request, name)
			}
			for i := range v.Len() {
				check(v.Index(i), name)
			}
		}
	}
	check(reflect.ValueOf(result), "the result")
	return result
}

// Kafka returns a Kafka client whose caller chooses the partitions.
func (b *Browser) Kafka(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.Daemon.Addresses()[0].String()),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		b.T.Fatal(err)
	}
	b.T.Cleanup(client.Close)
	return client
}

// Fill creates a topic with three partitions. The first record is an hour old, and the records are a second apart.
func (b *Browser) Fill(topic string, n int) {
	b.T.Helper()
	b.Want("POST /v1/topics", `{"name":"`+topic+`","partitions":3}`, "200")
	var records []*kgo.Record
	for i, start := 0, time.Now().Add(-time.Hour); i < n; i++ {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % 3), Key: fmt.Append(nil, "k", i),
			Timestamp: start.Add(time.Duration(i) * time.Second), Value: fmt.Appendf(nil, `{"id":%d,"kind":"k%d"}`, i, i%10)})
	}
	if err := b.Kafka().ProduceSync(b.T.Context(), records...).FirstErr(); err != nil {
		b.T.Fatal(err)
	}
}

// Search returns the keys that a search finds, and its last line.
func (b *Browser) Search(topic, query string) (keys string, last console.RecordsLine) {
	b.T.Helper()
	for d := json.NewDecoder(b.Open("GET /v1/topics/"+topic+"/records?"+query, "").Body); d.More(); {
		last = console.RecordsLine{}
		if err := d.Decode(&last); err != nil {
			b.T.Fatal(err)
		}
		for _, r := range last.Records {
			keys += r.Key.Text + " "
		}
	}
	return strings.TrimSpace(keys), last
}

// LogIn logs in, and returns a browser that sends the session cookie.
func (b *Browser) LogIn(user, password string) *Browser {
	b.T.Helper()
	response := b.Open("POST /v1/session", fmt.Sprintf(`{"user":%q,"password":%q}`, user, password))
	cookies := response.Cookies()
	if response.StatusCode != http.StatusOK || len(cookies) != 1 {
		b.T.Fatalf("log in as %s: %s", user, response.Status)
	}
	if c := cookies[0]; !c.HttpOnly || !c.Secure || c.SameSite != http.SameSiteLaxMode ||
		!strings.HasPrefix(c.Name, "__Host-") {
		b.T.Errorf("cookie %v", c)
	}
	return b.With("Cookie", cookies[0].Name+"="+cookies[0].Value)
}

// StartSecureConsole returns a browser without a login, and one that is logged in as the admin. The user ann has the
// password "secret".
func StartSecureConsole(t *testing.T) (stranger, admin *Browser) {
	c := Secure(t, "")
	c.Static["connection.failed.authentication.delay.ms"] = "0"
	d := StartHTTP(t, c)
	password := AdminLogin(t, d).SASL.Password
	stranger = &Browser{T: t, Daemon: d, Client: WebClient(t, d)}
	admin = stranger.LogIn(host.AdminUser, password)
	admin.Want("POST /v1/users", `{"name":"ann","password":"secret"}`, "200", "java.properties", "BEGIN CERTIFICATE")
	return stranger, admin
}
