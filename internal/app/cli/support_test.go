package cli

import (
	"archive/zip"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// quotingSink rejects each record as a database does: with an error that quotes the value.
type quotingSink struct{ retries bool }

func (s quotingSink) Put(_ context.Context, records []*connect.Record) error {
	if len(records) == 0 {
		return nil
	}
	err := fmt.Errorf("invalid input syntax for type uuid: %q", records[0].Value)
	if s.retries {
		return &connect.RetryError{Err: err}
	}
	return err
}

func (quotingSink) Close() error { return nil }

func TestSupportArchiveHasNoErrorsOfConnectors(t *testing.T) {
	t.Parallel()
	quoting := &connect.Plugin{Class: "Quoting", Sink: func(_ context.Context, c connect.Config) (connect.Sink, error) {
		return quotingSink{retries: c["name"] == "retries"}, nil
	}}
	static := config.Static{"listeners": "127.0.0.1:0", "group.initial.rebalance.delay.ms": "0"}
	node := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static}
	d := apptest.StartWeb(t, node, web.Config{Connectors: []*connect.Plugin{quoting}})
	sh := newShell(t)
	sh.set("GREGOR_BOOTSTRAP", d.Addresses()[0].String())
	sh.set(command.ConnectVariable, d.Web.URL()+"/connect")
	sh.says("topic create pay -p 1")
	for _, name := range []string{"fails", "retries"} {
		sh.says("connector create connector.class=Quoting topics=pay value.converter=StringConverter name=" + name)
	}
	sh.says("produce pay hunter2")
	browser := &apptest.Browser{T: t, Daemon: d, Client: http.DefaultClient}
	browser.Until("GET /v1/problems", "connector_failed")
	browser.Until("GET /v1/problems", "connector_outage")

	dir := t.TempDir()
	name := filepath.Join(dir, "support.zip")
	sh.support(name, d.Web.URL(), dir)
	archive, err := zip.OpenReader(name)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	files := map[string]string{}
	for _, f := range archive.File {
		text, err := fs.ReadFile(archive, f.Name)
		if err != nil {
			t.Fatal(err)
		}
		files[f.Name] = string(text)
		if strings.Contains(files[f.Name], "hunter2") {
			t.Errorf("%s quotes a record", f.Name)
		}
	}
	contains(t, files["cluster.json"], "FAILED", "connector_failed", "connector_outage")
}
