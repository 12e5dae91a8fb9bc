package gateway_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
)

var rewrite = flag.Bool("rewrite", false, "write the responses to testdata/rest_proxy.txt")

// differing lists the parts of responses that differ between runs, with their replacements.
var differing = []struct {
	*regexp.Regexp
	masked string
}{{regexp.MustCompile(`("(?:timestamp|port)":)(?:"[^"]+"|\d+)`), `$1"*"`}, {regexp.MustCompile(`kgo-[0-9a-f-]{36}`), "MEMBER"}}

// TestRESTProxy sends the requests in testdata/rest_proxy.txt, and compares the responses with those recorded in the
// file. Each request line gives the method, the path, the record format (if any) and the body. If a string follows a
// "|", the request is retried until the response contains that string.
func TestRESTProxy(t *testing.T) {
	t.Parallel()
	const name = "testdata/rest_proxy.txt"
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	d, url := apptest.StartGateway(t)
	masks := strings.NewReplacer(url, "$URL", d.Node.ClusterID(), "$ID")
	var out strings.Builder
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "< ") {
			continue
		}
		out.WriteString(line + "\n")
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		request, awaited, _ := strings.Cut(line, " | ")
		response := ""
		for deadline := time.Now().Add(time.Minute); ; {
			response = masks.Replace(sendJSON(t, url, strings.ReplaceAll(request, "$ID", d.Node.ClusterID())))
			for _, one := range differing {
				response = one.ReplaceAllString(response, one.masked)
			}
			if strings.Contains(response, awaited) {
				break
			} else if time.Now().After(deadline) {
				t.Fatalf("%s%s", out.String(), response)
			}
		}
		for part := range strings.Lines(response) {
			out.WriteString("< " + strings.TrimSuffix(part, "\n") + "\n")
		}
	}
	if *rewrite {
		if err := os.WriteFile(name, []byte(out.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	got, want := strings.Split(out.String(), "\n"), strings.Split(string(text), "\n")
	for i, line := range got {
		if i >= len(want) || line != want[i] {
			t.Fatalf("%s:%d: got\n%s\nTo accept all changes, run go test with -rewrite.", name, i+1, line)
		}
	}
}

var requestLine = regexp.MustCompile(`^(\S+) (\S+)(?: as (\S+))?(?: (.+))?$`)

// sendJSON sends one request from the script and returns the response status and body.
func sendJSON(t *testing.T, url, request string) string {
	t.Helper()
	parts := requestLine.FindStringSubmatch(request)
	if parts == nil {
		t.Fatalf("invalid request %q", request)
	}
	r, err := http.NewRequestWithContext(t.Context(), parts[1], url+parts[2], strings.NewReader(parts[4]))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	if format := parts[3]; format != "" {
		contentType := "application/vnd.kafka." + strings.TrimPrefix(format+".v2", "v2.") + "+json"
		r.Header.Set("Content-Type", contentType)
		r.Header.Set("Accept", contentType)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(resp.StatusCode, " ", string(body))
}

// TestConsumersAreOnOneNode alternates between two nodes when it sends the requests for a consumer. The node that owns
// the consumer must serve all of these requests, with the user's permissions.
func TestConsumersAreOnOneNode(t *testing.T) {
	t.Parallel()
	startNode := func(join string) *daemon.Daemon {
		c := apptest.Secure(t, join)
		c.Static["group.initial.rebalance.delay.ms"] = "0"
		return apptest.StartHTTP(t, c)
	}
	first := startNode("")
	invitation, err := host.Invite(first.Keys.Secrets.Dir, []string{first.Addresses()[0].String()})
	if err != nil {
		t.Fatal(err)
	}
	second := startNode(invitation)
	admin := apptest.CreateTopics(t, first, apptest.AsAdmin(t, first), 1, 1, "orders")
	for user, operation := range map[string]kadm.ACLOperation{"ann": kadm.OpAll, "bob": kadm.OpDescribe} {
		if altered, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Password: "secret"}}); err != nil || altered.Error() != nil {
			t.Fatal(altered, err)
		}
		rights := kadm.NewACLs().Topics("orders").Groups("a", "b", "c", "d").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:" + user).AllowHosts().Operations(operation)
		if results, err := admin.CreateACLs(t.Context(), rights); err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
	}
	apptest.CatchUp(t, apptest.AsAdmin(t, first), first.Addresses()[0].String(), second.Addresses()[0].String())
	web, nodes, turn := apptest.WebClient(t, first), []*daemon.Daemon{first, second}, 0
	ask := func(user, request, body, want string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; {
			turn++
			got := apptest.Send(t, web, nodes[turn%2].Web.URL()+"/rest", user, request, body)
			if strings.Contains(got, want) {
				return
			} else if time.Now().After(deadline) || !strings.HasPrefix(got, "200 []") {
				t.Fatalf("%s as %s: %s, want %s", request, user, got, want)
			}
		}
	}
	ask("ann", "POST /v1/topics/orders/records", "x", "200 ")
	for _, group := range []string{"a", "b", "c", "d"} {
		path := "/consumers/" + group
		ask("ann", "POST "+path, `{"name":"i","auto.offset.reset":"earliest"}`, `/rest/consumers/`+group+`/instances/i"`)
		path += "/instances/i"
		ask("bob", "GET "+path+"/records", "", "404 ")
		ask("ann", "POST "+path+"/subscription", `{"topics":["orders"]}`, "204 ")
		ask("ann", "GET "+path+"/records", "", `"value":"eA=="`)
		ask("ann", "DELETE "+path, "", "204 ")
		ask("ann", "GET "+path+"/records", "", "404 ")
	}
	ask("bob", "POST /consumers/a", `{"name":"i"}`, "200 ")
	ask("bob", "POST /consumers/a/instances/i/subscription", `{"topics":["orders"]}`, "204 ")
	ask("bob", "GET /consumers/a/instances/i/records", "", "403 ")
}

// TestRecordsAreAnsweredWhileTheRequestContinues streams records in a single request, waiting for each response before
// it sends the next record.
func TestRecordsAreAnsweredWhileTheRequestContinues(t *testing.T) {
	t.Parallel()
	d, url := apptest.StartGateway(t, "orders")
	body, out := io.Pipe()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"/v3/clusters/"+d.Node.ClusterID()+"/topics/orders/records", body)
	if err != nil {
		t.Fatal(err)
	}
	responses := make(chan *json.Decoder, 1)
	go func() {
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Error(err)
			close(responses)
			return
		}
		responses <- json.NewDecoder(resp.Body)
	}()
	var answers *json.Decoder
	for i, size := range []int{1, 1 << 20, 3} { // the second record is too large
		if _, err := fmt.Fprintf(out, `{"partition_id":0,"value":{"type":"STRING","data":%q}}`, strings.Repeat("x", size-i)); err != nil {
			t.Fatal(err)
		}
		if answers == nil {
			if answers = <-responses; answers == nil {
				t.FailNow()
			}
		}
		var answer struct {
			Code   int `json:"error_code"`
			Offset int
		}
		if err := answers.Decode(&answer); err != nil {
			t.Fatal(err)
		}
		if want := map[int]int{0: 200, 1: 413, 2: 200}[i]; answer.Code != want {
			t.Errorf("record %d: %+v, want %d", i, answer, want)
		}
	}
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	if err := answers.Decode(new(any)); err != io.EOF {
		t.Error(err)
	}
}
