package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestChangesFailWithTheirChecks(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "t", "-p", "1")
	versions := kversion.Stable() // a client that cannot make the checks
	versions.SetMaxKeyVersion(kmsg.DescribeGroups.Int16(), -1)
	versions.SetMaxKeyVersion(kmsg.DescribeConfigs.Int16(), -1)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	brokers := admin.New(client, time.Minute)
	if brokers.Groups.ResetGroup(t.Context(), "g", []admin.OffsetReset{{Topic: "t"}}, false) == nil {
		t.Error("a group of an unknown type was reset")
	}
	if brokers.RecordRules(t.Context(), "t").Unknown == nil {
		t.Error("a topic whose configs are unknown has no rules")
	}
}

func TestEraseFailsIfVersionsOfKeySchemaAreUnknown(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "t", "-p", "1")
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/versions") {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, `{"subject":"t-key","version":2,"id":1,"schema":"\"int\""}`)
	}))
	defer registry.Close()
	r := sh.run("", "topic", "erase", "t", "--key", "1", "--key-schema", "t-key", "--registry", registry.URL, "--yes")
	if r.status != 1 || !strings.Contains(r.stderr, "other versions") {
		t.Error(r.text())
	}
}
