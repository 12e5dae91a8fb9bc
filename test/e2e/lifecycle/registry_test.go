//go:build integration

package lifecycle

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// registries tests a node's registry and "gregor registry". Each key of the model is a subject.
func registries(c *cell) {
	c.use(harness.StartCluster(c.T, binary, 1, nodeFlags(c.T)...)) // a cluster has only one such topic
	c.topic = "_schemas"
	c.encode = func(r *kgo.Record) {
		const value = `{"subject":%q,"version":1,"id":%d,"schema":"{\"type\":\"fixed\",\"name\":\"%s\",\"size\":1}"}`
		r.Value = fmt.Appendf(nil, value, r.Key, len(c.records)+1, r.Value)
		r.Key = fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, r.Key)
	}
	c.create()
	c.write(before)
	node := c.Nodes[0]
	process, url := c.serve("registry", "--listen")
	check := func() {
		c.expect(func() error { return c.judgeRegistry(process, url) })
		c.expect(func() error { return c.judgeRegistry(node.Process, c.url("/registry")) })
	}
	check()
	if c.mode == stopped {
		process.Kill()
		node.Stop()
		node.Start() // its registry starts with the first request
		c.happen()
		process, url = c.serve("registry", "--listen")
	} else {
		release := c.freeze(process)
		c.happen()
		release()
	}
	check()
	_, answer := c.send("POST", url+"/subjects/new/versions", `{"schema":"\"int\""}`, "Content-Type", "application/json")
	want := fmt.Sprintf(`"id":%d`, len(c.records)+1)
	if !strings.Contains(string(answer), want) {
		c.Errorf("register a schema: got %s, want %s", answer, want)
	}
}

func (c *cell) judgeRegistry(process *harness.Process, url string) error {
	_, text := c.send("GET", url+"/subjects", "")
	var subjects []string
	if err := json.Unmarshal(text, &subjects); err != nil {
		return fmt.Errorf("list the subjects: %s", text)
	}
	mustWarn := c.recreated && c.mode == running
	for _, r := range c.records {
		has := slices.Contains(subjects, r.key)
		if r.fate == kept && !has || r.fate == dropped && has {
			return fmt.Errorf("%s is wrong about %s: %v", url, r.key, subjects)
		}
	}
	if warnings := linesWith(process.Log(), "WARN", "schemas"); mustWarn != (len(warnings) > 0) {
		return fmt.Errorf("%s has the subjects %v, and the warnings %q", url, subjects, warnings)
	}
	return nil
}
