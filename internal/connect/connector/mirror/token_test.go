package mirror_test

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

func TestTokenFileMustBeAmongTheConnectorsFiles(t *testing.T) {
	p := oauthtest.StartProvider(t)
	var options []gregortest.Option
	for key, value := range p.Settings() {
		options = append(options, gregortest.With(key, value))
	}
	source, target, token := gregortest.Start(t, options...), gregortest.Start(t), p.Token(t, "kafka", time.Hour)
	own := client(t, source, kgo.SASL(oauth.Auth{Token: token}.AsMechanism()))
	if _, err := kadm.NewClient(own).CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	if err := own.ProduceSync(t.Context(), record("orders", 0, 0)).FirstErr(); err != nil {
		t.Fatal(err)
	}
	files, outside := t.TempDir(), t.TempDir()
	for _, dir := range []string{files, outside} {
		if err := os.WriteFile(dir+"/token", []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	url, _ := workertest.StartWith(t, target.Addr(), func(o *worker.Options) { o.Plugins, o.Files = mirror.Plugins("1"), files })
	config := func(tokens string) map[string]string {
		return fast(source, "Mirror", map[string]string{"source.cluster.security.protocol": "SASL_PLAINTEXT",
			"source.cluster.sasl.mechanism": "OAUTHBEARER", "source.cluster.sasl.oauthbearer.token.endpoint.url": tokens})
	}
	for tokens, want := range map[string]string{"file://" + outside + "/token": "may only use files in", p.URL + "/token": "use file:///PATH"} {
		err := connecttest.Call(http.MethodPut, url+"/connectors/old/config", config(tokens))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", tokens, err, want)
		}
	}
	connecttest.Create(t, url, "old", config("file://"+files+"/token"))
	wantOnce(t, target, "orders", 1, 1)
}
