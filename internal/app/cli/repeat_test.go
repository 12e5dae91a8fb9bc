package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

func TestWritingCommandsCanBeRepeated(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	for _, line := range []string{
		"topic create t u -p 2 --if-not-exists", "topic alter t -p 6", "topic alter t u -p 6 -r 1 -c retention.ms=-1",
		"topic trim t --before 0", "config set --topic t flush.ms=5", "config unset --topic t flush.ms",
		"partition elect", "partition cancel --all", "partition release --all", "cluster spread", "cluster undrain 0",
		"cluster add 0 --if-not-exists", "cluster remove 7 --if-exists", "cluster remove 7 --vote --if-exists", "backup stop",
		"group reset g --topic t --topic u --to earliest --create",
		"group delete g --topic t --if-exists", "group delete g --if-exists",
		"user create a --replace --password-file " + s.dir + "/secret", "user allow a --produce t", "user deny a --consume t",
		"user revoke a --all", "user limit a --produce 1MB", "quota delete user=a --if-exists", "user delete a --if-exists",
		"role create r --if-not-exists", "role allow r --consume t", "role add r a b", "role remove r a c --if-exists",
		"role revoke r --all", "role delete r --if-exists",
		"schema register s " + s.file("s.avsc", `"int"`), "schema level full", "schema delete s --if-exists",
		"schema delete s --permanent --if-exists",
		"connector create name=t connector.class=Counter --if-not-exists", "connector pause t", "connector resume t",
		"connector stop t", "connector delete t --if-exists",
	} {
		s.want(line, 0)
		s.want(line, 0)
		if strict, _, lenient := strings.Cut(line, " --if-"); lenient {
			s.want(strict, 1)
		}
	}
	s.want("role delete r --if-exists -o json", 0, `"changed": false`)
	s.want("topic create u -p 6 -c retention.ms=-1 --if-not-exists", 0, "!warning")
	s.want("topic create u -p 3 -c retention.ms=5 --if-not-exists", 0, "partitions=6, not 3", "retention.ms=-1, not 5")
	if r := run("", "context", "delete", "never-saved", "--if-exists"); r.status != 0 {
		t.Error(r.text())
	}
}

// The worker has other words than Kafka Connect, and rebalances during the first attempt to create a connector.
func TestRepeatedConnectorCommandsDoNotDependOnTheWorkersWords(t *testing.T) {
	t.Parallel()
	var rebalanced atomic.Bool
	worker := "http://" + serveAt(t, func(w http.ResponseWriter, r *http.Request) {
		var posted struct{ Name string }
		_ = json.NewDecoder(r.Body).Decode(&posted) // most requests have no body
		switch request := r.Method + " " + r.URL.Path; {
		case request == "GET /connectors":
			fmt.Fprint(w, `["old"]`)
		case request == "POST /connectors" && posted.Name == "new" && rebalanced.Swap(true):
			w.WriteHeader(http.StatusCreated)
			fmt.Fprint(w, `{"name":"new"}`)
		case request == "POST /connectors":
			http.Error(w, `{"message":"no"}`, http.StatusConflict)
		default:
			http.Error(w, `{"message":"Connector gone not found"}`, http.StatusNotFound)
		}
	})
	sh := newShell(t)
	sh.set(command.ConnectVariable, worker)
	sh.want("connector create name=old --if-not-exists", 0, "nothing was changed")
	sh.want("connector create name=new --if-not-exists", 0, "created connector new")
	sh.want("connector delete other --if-exists", 0, "nothing was changed")
	sh.want("connector delete old --if-exists", 1)
	sh.want("connector delete gone --if-exists --connect "+worker+"/wrong", 1)
}
