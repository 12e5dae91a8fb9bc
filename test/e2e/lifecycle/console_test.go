//go:build integration

package lifecycle

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/gregorhq/gregor/test/harness"
)

// liveView is the live view of "gregor console". Unlike a node's console, that process can be held up.
type liveView struct {
	*cell
	feed
	process *harness.Process
}

func consoleTail(c *cell) reader { return &liveView{cell: c} }

func (r *liveView) start() {
	var url string
	r.process, url = r.serve("console", "--http")
	r.follow(r.cell, url+"/v1/topics/"+r.topic+"/records?order=live")
}

func (r *liveView) hold() func() { return r.freeze(r.process) }

func (r *liveView) poll() output {
	got, _ := r.parseSearch(r.received())
	return got
}

// parseSearch returns what the lines of a search show, and the last cursor.
func (c *cell) parseSearch(lines []string) (got output, cursor string) {
	got.knowsTopic = true
	for _, text := range lines {
		var line struct {
			Records []struct{ Value struct{ Text string } }
			Notices []struct{ Event, Message string }
			Next    string
			Error   any
		}
		c.Check(json.Unmarshal([]byte(text), &line))
		if line.Error != nil {
			c.Fatal(text)
		}
		for _, r := range line.Records {
			got.values = append(got.values, r.Value.Text)
		}
		for _, n := range line.Notices {
			if n.Event != "partitions_added" {
				got.warnings = append(got.warnings, n.Message)
			}
		}
		cursor = line.Next
	}
	return got, cursor
}

// consoleSearch continues a search after the event.
func consoleSearch(c *cell) {
	c.create()
	c.write(before)
	url := c.url("/v1/topics/" + c.topic + "/records?order=oldest")
	_, first := c.send("GET", url+"&limit=2", "")
	_, cursor := c.parseSearch(linesWith(string(first)))
	c.happen()
	c.records = c.records[:before] // a search ends where the topic ended when it began
	c.expect(func() error {
		response, rest := c.send("GET", url+"&cursor="+cursor, "")
		if !c.recreated {
			got, _ := c.parseSearch(linesWith(string(first) + string(rest)))
			return c.judge(got)
		}
		if response.StatusCode != http.StatusGone || !strings.Contains(string(rest), "created again") {
			return wrong("the cursor was used in another topic: %s", rest)
		}
		return nil
	})
}
