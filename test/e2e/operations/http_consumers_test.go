//go:build integration

package operations

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// httpConsumer is a client of the v2 API, which sends each request to the next node.
type httpConsumer struct {
	*cluster
	settings string
	turn     int
	got      map[position]int
}

const httpInstance = "/consumers/readers/instances/one"

// send returns the status and the body of the answer, or 0 if there is none in time.
func (h *httpConsumer) send(patience time.Duration, method, path, body string) (int, []byte) {
	ctx, cancel := context.WithTimeout(h.Context(), patience)
	defer cancel()
	h.turn++
	request, err := http.NewRequestWithContext(ctx, method, "http://"+h.Nodes[h.turn%len(h.Nodes)].HTTP+"/rest"+path, strings.NewReader(body))
	h.Check(err)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, nil
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, nil
	}
	return response.StatusCode, answer
}

// poll notes the records of one answer, and returns the request that commits them. It creates the consumer if necessary.
func (h *httpConsumer) poll(query string) (commit string) {
	status, answer := h.send(time.Minute, "GET", httpInstance+"/records?"+query, "")
	switch status {
	case http.StatusNotFound:
		h.send(time.Minute, "POST", "/consumers/readers", `{"name":"one","auto.offset.reset":"earliest",`+h.settings+`}`)
	case http.StatusConflict:
		h.send(time.Minute, "POST", httpInstance+"/assignments",
			`{"partitions":[{"topic":"t","partition":0},{"topic":"t","partition":1},{"topic":"t","partition":2}]}`)
	case http.StatusOK:
		var records []position
		h.Check(json.Unmarshal(answer, &records))
		for _, r := range records {
			h.got[r]++
		}
		if len(records) > 0 {
			return fmt.Sprintf(`{"offsets":%s}`, answer)
		}
	}
	return ""
}

// readUntil calls read until the consumer has n different records. It fails if one is missing although a later one has come.
func (h *httpConsumer) readUntil(n int, read func()) {
	h.Eventually(fmt.Sprint("the consumer has ", n, " records"), func() bool {
		read()
		for p := range h.got {
			if p.Offset--; p.Offset >= 0 && h.got[p] == 0 {
				h.Fatalf("the consumer has skipped %v", p)
			}
		}
		return len(h.got) >= n
	})
}

func startHTTPConsumer(t *testing.T, settings string) *httpConsumer {
	t.Parallel()
	c := startCluster(t, 3)
	c.Run("gregor topic create t -p 3 -r 3")
	return &httpConsumer{cluster: c, settings: settings, got: map[position]int{}}
}

func TestHTTPConsumerCommitsByHandThroughKills(t *testing.T) {
	h := startHTTPConsumer(t, `"auto.commit.enable":false`)
	h.Produce("t", 10_000, 20)
	read := func() {
		if commit := h.poll("max_bytes=4000&timeout=200"); commit != "" {
			h.send(time.Minute, "POST", httpInstance+"/offsets", commit)
		}
	}
	for i, n := range h.Nodes {
		h.readUntil(3000*i+1000, read)
		// The poll goes to the node that dies.
		h.turn = i + len(h.Nodes) - 1
		h.dieDuring(n, func() { h.poll("max_bytes=4000") })
		h.readUntil(3000*i+2000, read)
		n.Start()
		h.AwaitHealthy()
	}
	h.readUntil(10_000, read)
}

// dieDuring kills a node shortly after a request has begun.
func (h *httpConsumer) dieDuring(n *node, request func()) {
	time.AfterFunc(2*time.Millisecond, n.Process.Kill)
	request()
	n.AwaitExit()
}

func TestHTTPConsumerCommitsAutomaticallyThroughAbandonedPolls(t *testing.T) {
	// A poll without a timeout holds its records for 20 seconds, because they are too few.
	h := startHTTPConsumer(t, `"fetch.min.bytes":1000000,"consumer.request.timeout.ms":20000`)
	for n := 500; n <= 10_000; n += 500 {
		h.Produce("t", 500, 20)
		h.turn = n / 500
		if status, _ := h.send(150*time.Millisecond, "GET", httpInstance+"/records", ""); status == http.StatusOK {
			t.Fatal("the poll has not waited")
		}
		h.readUntil(n, func() { h.poll("timeout=100") })
	}
	if status, answer := h.send(time.Minute, "DELETE", httpInstance, ""); status != http.StatusNoContent {
		t.Fatalf("%d %s", status, answer)
	}
	if got := h.Run("gregor group describe readers -o json"); strings.Count(got, `"lag": 0`) != 4 {
		t.Errorf("the group or one of its three partitions has a lag: %s", got)
	}
}
