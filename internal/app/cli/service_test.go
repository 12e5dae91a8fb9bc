package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
)

// serveAt returns the address of a server for the duration of the test.
func serveAt(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// shellBeside returns a shell on a machine whose usual ports belong to a site.
func shellBeside(s site) *shell {
	forward := func(path string) string {
		to, err := url.Parse(s.web + path)
		s.check(err)
		return serveAt(s.T, httputil.NewSingleHostReverseProxy(to).ServeHTTP)
	}
	sh := newShell(s.T)
	sh.env.Defaults = command.Addresses{Bootstrap: s.login.Bootstrap[0], HTTP: forward(""),
		Connect: forward("/connect"), Registry: forward("/registry")}
	return sh
}

// want checks the exit status and the output of a command line.
func (sh *shell) want(line string, status int, parts ...string) result {
	sh.t.Helper()
	r := sh.run("", strings.Fields(line)...)
	if r.status != status {
		sh.t.Errorf("%s: want status %d, got\n%s", line, status, r.text())
	}
	contains(sh.t, r.text(), parts...)
	return r
}

func TestCommandsDoNotUseTheServicesOfAnotherCluster(t *testing.T) {
	t.Parallel()
	local, other := startSite(t), gregortest.Start(t).Addr()
	sh, schema := shellBeside(local), local.file("s.avsc", `"int"`)
	local.do("connector create name=kept connector.class=Counter")
	local.do("schema register kept %s", schema)
	sh.want("topic create t -p 1 -b "+other, 0)
	sh.must("\x00\x00\x00\x00\x01\x02", "produce", "t", "--whole", "-b", other)

	for line, flag := range map[string]string{
		"connector list": "--connect", "connector list -o json": "--connect", "connector status kept": "--connect",
		"connector delete kept --if-exists": "--connect", "connector create name=new connector.class=Counter": "--connect",
		"schema list": "--registry", "schema delete kept --if-exists": "--registry", "schema register new " + schema: "--registry",
		"produce t 1 --value-schema " + schema: "--registry", "consume t -e --decode schema": "--registry",
		"topic erase t -y --key 1 --key-schema kept": "--registry",
	} {
		sh.want(line+" -b "+other, 1, "belongs to the cluster", other, flag+" URL")
	}
	sh.want("topic create _schemas -p 1 -b "+other, 0)
	if r := sh.run("", "export", "-b", other); !strings.Contains(r.stderr, "--registry URL") || strings.Contains(r.stderr, "unable to GET") {
		t.Errorf("export says: %s", r.stderr)
	}
	if r := sh.run("", "__complete", "connector", "delete", "-b", other, ""); strings.Contains(r.stdout, "kept") {
		t.Errorf("completion offers another cluster's connectors: %s", r.stdout)
	}
	sh.want("connector list --command-config "+local.file("other.properties", "bootstrap.servers="+other), 1, "--connect URL")
	sh.want("context create other -b "+other, 0)
	sh.want("connector list", 1, "--connect URL")
	sh.want("context delete other", 0)
	sh.set("GREGOR_BOOTSTRAP", other)
	sh.want("connector list", 1, "--connect URL")
	sh.want("connector list -b "+freeAddress(t), 1, "cannot tell whether", "connection refused", "--connect URL")
	local.want("connector list", 0, "kept", "!new")
	local.want("schema list", 0, "kept", "!new", "!t-value")
}

func TestCommandsUseTheUsualPortsOfTheirOwnCluster(t *testing.T) {
	t.Parallel()
	local, down := startSite(t), freeAddress(t)
	sh := shellBeside(local)
	local.do("connector create name=kept connector.class=Counter")
	local.do("schema register kept %s", local.file("s.avsc", `"int"`))
	works := func(flags string) {
		t.Helper()
		for _, line := range []string{"connector list ", "schema list "} {
			contains(t, sh.must("", strings.Fields(line+flags)...), "kept")
		}
	}
	works("")
	works("-b " + local.login.Bootstrap[0])
	sh.env.Defaults.Bootstrap = down
	works("")
	works("-b " + down)
	works("-b " + local.login.Bootstrap[0])

	other := " -b " + gregortest.Start(t).Addr()
	sh.want("connector list --connect "+local.web+"/connect"+other, 0, "kept")
	sh.want("schema list --registry "+local.web+"/registry"+other, 0, "kept")
	sh.set(command.ConnectVariable, local.web+"/connect")
	sh.set(command.RegistryVariable, local.web+"/registry")
	works(other)
}

func TestRegistryThatDoesNotNameItsCluster(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	answerWith := func(status int) {
		sh.env.Defaults.Registry = serveAt(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/metadata/id" {
				w.WriteHeader(status)
			}
			fmt.Fprint(w, "[]")
		})
	}
	answerWith(http.StatusNotFound)
	sh.want("schema list", 0, "does not say whether it belongs", "--registry URL")
	answerWith(http.StatusServiceUnavailable)
	sh.want("schema list", 1, "cannot tell whether", "503", "--registry URL")
	answerWith(http.StatusForbidden)
	sh.want("schema list", 1, "rejects this user", "403")
}

func TestStatesThatAServerDoesNotConfirmAreMarked(t *testing.T) {
	t.Parallel()
	older := serveAt(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"name":"c","type":"sink","connector":{"state":"RUNNING"},"tasks":[{"id":0,"state":"RUNNING"}]}`)
	})
	newShell(t).want("connector status c --connect http://"+older, 0, "is running", "not checked", "even if its worker has died")

	current := startSite(t)
	current.do("connector create name=c connector.class=Counter")
	current.want("connector status c", 0, "!even if its worker has died")
}

func TestSupportSaysWhenTheHTTPPortMayBeAnotherClusters(t *testing.T) {
	t.Parallel()
	sh, dir := newShell(t), t.TempDir()
	sh.env.Defaults.HTTP = serveAt(t, func(http.ResponseWriter, *http.Request) {})
	const doubt = "may be those of another cluster"
	for i, flags := range []string{"-b " + freeAddress(t), "", "-b " + freeAddress(t) + " --console http://" + sh.env.Defaults.HTTP} {
		r := sh.want(fmt.Sprintf("support %s --seconds 1 --data-dir %s %s", filepath.Join(dir, fmt.Sprint(i)), dir, flags), 0)
		if strings.Contains(r.stderr, doubt) != (i == 0) {
			t.Errorf("%s: %s", flags, r.stderr)
		}
	}
}

// decoy answers on the usual ports of a shell's machine, and returns the logins that it has been sent.
func (sh *shell) decoy() (logins func() []string) {
	var mu sync.Mutex
	var got []string
	address := serveAt(sh.t, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if login := r.Header.Get("Authorization"); login != "" {
			got = append(got, login)
		}
		http.Error(w, "decoy", http.StatusUnauthorized)
	})
	sh.env.Defaults = command.Addresses{Bootstrap: freeAddress(sh.t), HTTP: address, Connect: address, Registry: address}
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(got)
	}
}

func TestCommandsFindTheServicesOfTheNamedCluster(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) site{"open": startSite, "secure": startSecureSite} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			remote, sh := start(t), newShell(t)
			logins := sh.decoy()
			remote.do("connector create name=kept connector.class=Counter")
			remote.do("topic create t -p 1")
			schema := remote.file("s.avsc", `"int"`)
			named := " --command-config " + remote.settings
			sh.want("connector list"+named, 0, "kept")
			sh.want("produce t 7 --value-schema "+schema+named, 0)
			sh.want("consume t -e --decode schema"+named, 0, "7")
			sh.want("schema list -b "+freeAddress(t)+","+remote.login.Bootstrap[0]+named, 0, "t-value")
			sh.want("context create far"+named, 0)
			sh.want("connector delete kept", 0)
			remote.want("connector list", 0, "!kept")
			if got := logins(); len(got) > 0 {
				t.Errorf("the usual ports got %q", got)
			}
		})
	}
}

func TestLoginGoesOnlyWhereSomethingVouchesForTheAddress(t *testing.T) {
	t.Parallel()
	remote, sh := startSecureSite(t), newShell(t)
	logins := sh.decoy()
	sh.env.Defaults.Registry, sh.env.Defaults.HTTP = freeAddress(t), freeAddress(t)
	login := remote.login
	sh.set("PASSWORD", login.SASL.Password)
	sh.want("context create careless --insecure-skip-verify --user admin --password-env PASSWORD -b "+login.Bootstrap[0], 0)
	sh.want("schema list", 1, "only over verified TLS", "--registry URL")
	sh.want("schema list --registry "+remote.web+"/registry", 0)
	remote.do("user create ann --password-file %s --dir %s", filepath.Join(remote.dir, "secret"), t.TempDir())
	sh.want("connector list --command-config "+remote.as("ann").settings, 1, "rejects this user at "+remote.web)

	// The brokers are not on this machine, as far as their name tells, and nothing listens there.
	_, port, _ := strings.Cut(freeAddress(t), ":")
	plain := remote.file("plain.properties", "bootstrap.servers=0.0.0.0:"+port+"\nsecurity.protocol=SASL_PLAINTEXT\n"+
		"sasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule "+
		"required username=\"ann\" password=\"secret\";\n")
	sh.want("connector list --command-config "+plain, 1, "--connect URL")
	if got := logins(); len(got) > 0 {
		t.Errorf("the usual port got %q", got)
	}
	sh.want("connector list --connect http://"+sh.env.Defaults.Connect+" --command-config "+plain, 1, "decoy")
	if len(logins()) == 0 {
		t.Error("the address that the user has given got no login")
	}
}
