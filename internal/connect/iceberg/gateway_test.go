package iceberg

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestGatewaysNotFoundIsAnOutage(t *testing.T) {
	for gateway, body := range map[string]string{
		"Envoy": "", "Kong": `{"message": "no Route matched with those values"}`, "Spring": `{"status": 404, "error": "Not Found"}`,
	} {
		v, hasFailed := startVendor(t), map[string]bool{}
		first := must(v.connect(""))
		first.appendFiles(first.create(), 1)
		v.locked(func() {
			v.before = func(w http.ResponseWriter, r *http.Request) bool {
				route := r.Method + r.URL.Path
				if hasFailed[route] {
					return false
				}
				hasFailed[route] = true
				w.WriteHeader(http.StatusNotFound)
				fmt.Fprint(w, body)
				return true
			}
		})
		c, err := v.connect("")
		if err != nil {
			t.Fatalf("%s: %v", gateway, err)
		}
		if table := c.appendFiles(c.load(), 1); len(table.Snapshots) != 2 || !strings.Contains(fmt.Sprint(c.waits), "check "+URIOption) {
			t.Errorf("%s: %d snapshots after the waits %q", gateway, len(table.Snapshots), c.waits)
		}
	}
}

func TestCatalogThatCannotVendKeysIsAskedOnce(t *testing.T) {
	v, refusals := startVendor(t), 0
	v.before = func(w http.ResponseWriter, r *http.Request) bool {
		isForTable := strings.Contains(r.URL.Path, "/tables")
		if !isForTable || r.Header.Get("X-Iceberg-Access-Delegation") == "" {
			return false
		}
		refusals++
		return refuse(w, r, http.StatusBadRequest, "Credential vending was requested, but no credentials are available")
	}
	c := must(v.connect(""))
	if _, err := c.Create(t.Context(), orders, Definition{Schema: schemaOf("id long")}); err != nil {
		t.Fatal(err)
	}
	c.appendFiles(c.load(), 2)
	v.locked(func() {
		if refusals != 1 {
			t.Errorf("the catalog was asked for keys %d times", refusals)
		}
	})
}

func TestRemoteSigningIsNamedIfKeysAreMissing(t *testing.T) {
	v := startVendor(t)
	v.grants = func() []object {
		return []object{{"prefix": "s3", "config": object{"s3.remote-signing-enabled": "true"}}}
	}
	v.before = func(w http.ResponseWriter, r *http.Request) bool {
		hasKey := strings.Contains(r.Header.Get("Authorization"), "Credential=own")
		return isForStore(r) && !hasKey && refuse(w, r, http.StatusForbidden, "AccessDenied")
	}
	table := must(newClient(t, "", configOf(fmt.Sprintf("uri=%s s3.endpoint=%[1]s client.region=r", v.url)))).create()
	wantError(t, writeFile(t.Context(), table.Storage, table.NewFilePath(), []byte{1}),
		"remote signing, which Gregor does not support; set iceberg.catalog.s3.access-key-id and iceberg.catalog.s3.secret-access-key")
	withKeys := must(v.connect(""))
	withKeys.appendFiles(withKeys.load(), 1)
}

func TestEndpointWithAPathIsNamedIfTheStoreNeedsIt(t *testing.T) {
	v := startVendor(t)
	c := must(v.connect("s3.endpoint=" + v.url + "/storage/v1/s3"))
	table := c.appendFiles(c.create(), 1) // this store also answers without the path
	v.locked(func() {
		v.before = func(w http.ResponseWriter, r *http.Request) bool {
			http.Error(w, `{"error": "requested path is invalid"}`, http.StatusNotFound)
			return true
		}
	})
	wantError(t, writeFile(t.Context(), table.Storage, table.NewFilePath(), []byte{1}), "has the path /storage/v1/s3")
}
