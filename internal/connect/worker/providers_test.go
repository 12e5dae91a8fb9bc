package worker_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func TestProvidersKeepToTheirLimits(t *testing.T) {
	t.Setenv("OK_NAME", "allowed")
	t.Setenv("NOT_OK_NAME", "hidden")
	inside, outside := t.TempDir(), t.TempDir()
	appendTo(t, filepath.Join(inside, "secrets"), []byte("k=allowed"))
	appendTo(t, filepath.Join(outside, "secrets"), []byte("k=hidden"))
	if err := os.Symlink(filepath.Join(outside, "secrets"), filepath.Join(inside, "link")); err != nil {
		t.Fatal(err)
	}
	const p = "config.providers."
	o, _, _, err := worker.ParseOptions(map[string]string{"config.providers": "env,file,dir", "value.converter.x": "${env:OK_NAME}",
		p + "env.class": "EnvVarConfigProvider", p + "env.param.allowlist.pattern": "OK_.*",
		p + "file.class": "FileConfigProvider", p + "file.param.allowed.paths": "/nowhere, " + inside,
		p + "dir.class": "DirectoryConfigProvider", p + "dir.param.allowed.paths": inside})
	if err != nil || o.Defaults["value.converter.x"] != "allowed" {
		t.Errorf("the worker's own placeholder is %q: %v", o.Defaults["value.converter.x"], err)
	}
	files := kit.Files{Dir: "/", Providers: o.Providers}
	for _, placeholder := range []string{"env:OK_NAME", "file:" + inside + "/secrets:k", "dir:" + inside + ":secrets"} {
		if got, _, err := files.Provide("${" + placeholder + "}"); !strings.Contains(got, "allowed") {
			t.Errorf("%s: got %q, %v", placeholder, got, err)
		}
	}
	for _, placeholder := range []string{"env:NOT_OK_NAME", "file:" + outside + "/secrets:k", "dir:" + outside + ":secrets",
		"file:" + inside + "/link:k", "dir:" + inside + ":link", "file:" + inside + "/../" + filepath.Base(outside) + "/secrets:k"} {
		if got, _, err := files.Provide("${" + placeholder + "}"); got != "" || err == nil || !strings.Contains(err.Error(), ".param.allow") {
			t.Errorf("%s: got %q, %v", placeholder, got, err)
		}
	}
}

func TestProvidersResolveTheWorkersLogin(t *testing.T) {
	t.Setenv("WORKER_PASSWORD", "s3cret")
	c, err := kit.ParseClientProperties(`config.providers=env
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
unrelated=${env:NOT_SET_ANYWHERE}
security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="w" password="${env:WORKER_PASSWORD}";`)
	if err != nil || c.SASL.Password != "s3cret" {
		t.Errorf("got %+v, %v", c.SASL, err)
	}
}
