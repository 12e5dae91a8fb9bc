package host_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/registry"
)

func TestRegistrySkipsTheIDsOfADeletedTopic(t *testing.T) {
	t.Parallel()
	d := apptest.StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}})
	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for i, kind := range []string{"int", "string", "long"} {
		got := apptest.Schemas(t, http.DefaultClient, d, "", "POST /subjects/s/versions", fmt.Sprintf(`{"schema":"\"%s\""}`, kind))
		if want := fmt.Sprintf(`"id":%d`, i+1); !strings.Contains(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
		if _, err := kadm.NewClient(client).DeleteTopic(t.Context(), registry.Topic); err != nil {
			t.Fatal(err)
		}
	}
}
