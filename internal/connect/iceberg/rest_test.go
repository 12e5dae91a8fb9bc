package iceberg

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

func TestTokenIsRenewedOnce(t *testing.T) {
	v := startVendor(t)
	issued, valid, showsPage := 0, 1, false
	v.before = func(w http.ResponseWriter, r *http.Request) bool {
		login := r.Header.Get("Authorization")
		if r.URL.Path != "/v1/oauth/tokens" {
			return !isForStore(r) && login != fmt.Sprint("Bearer token", valid) && refuse(w, r, http.StatusUnauthorized, "bad "+login)
		}
		if r.FormValue("client_id")+r.FormValue("client_secret")+r.FormValue("scope")+r.Header.Get("Realm") != "ab:ccatalogR" {
			return refuse(w, r, http.StatusUnauthorized, "")
		}
		if showsPage {
			showsPage = false
			fmt.Fprint(w, "<html>Back soon</html>")
			return true
		}
		issued++
		fmt.Fprintf(w, `{"access_token": "token%d", "expires_in": 3600}`, issued)
		return true
	}
	wantError(t, errorOf(v.connect("")), "log in with iceberg.catalog.token")
	wantError(t, errorOf(v.connect("credential=a:wrong")), "get a token for iceberg.catalog.credential")
	must(v.connect("token=token1"))
	c := must(v.connect("credential=a:b:c header.Realm=R"))
	table := c.create()
	v.locked(func() { valid, showsPage = 2, true })
	c.appendFiles(table, 1)
	v.locked(func() { valid = 4 })
	wantError(t, errorOf(c.Load(t.Context(), orders)), `refused to load table shop.orders: 401 Unauthorized "bad Bearer (secret)"`)
}

// isSigned checks a signature as Amazon's services other than S3 do.
func isSigned(r *http.Request, service string) bool {
	body := must(io.ReadAll(r.Body))
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.Header.Set("Host", r.Host)
	_, rest, _ := strings.Cut(r.Header.Get("Authorization"), "SignedHeaders=")
	names, signature, _ := strings.Cut(rest, ", Signature=")
	request := r.Method + "\n" + strings.ReplaceAll(r.URL.EscapedPath(), "%", "%25") + "\n" + r.URL.RawQuery + "\n"
	for name := range strings.SplitSeq(names, ";") {
		request += name + ":" + r.Header.Get(name) + "\n"
	}
	request += fmt.Sprintf("\n%s\n%x", names, sha256.Sum256(body))
	date := r.Header.Get("X-Amz-Date")
	scope := []string{date[:8], "r", service, "aws4_request"}
	text := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", date, strings.Join(scope, "/"), sha256.Sum256([]byte(request)))
	key := []byte("AWS4secret")
	for _, part := range append(scope, text) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	return signature == fmt.Sprintf("%x", key)
}

func TestAmazonsCatalogs(t *testing.T) {
	for service, location := range map[string]string{"glue": "s3://lake/orders", "s3tables": ""} {
		v := startVendor(t)
		v.before = func(w http.ResponseWriter, r *http.Request) bool {
			return !isForStore(r) && !isSigned(r, service) && refuse(w, r, http.StatusForbidden, "")
		}
		options := "warehouse=arn:aws:bucket/lake rest.auth.type=sigv4 rest.access-key-id=k rest.signing-name=" + service
		wantError(t, errorOf(v.connect(options+" rest.secret-access-key=wrong")), "check the keys for sigv4")
		c := must(v.connect(options + " rest.secret-access-key=secret"))
		isGlue := service == "glue"
		if isGlue {
			wantError(t, errorOf(c.Create(t.Context(), orders, Definition{Schema: schemaOf("id long")})),
				"give the Glue database shop a location")
			v.locked(func() { v.namespace["location"] = "s3://lake/" })
		}
		c.appendFiles(c.create(), 2)
		v.locked(func() {
			cleansUp := v.created.Properties[deleteVersionsProperty] != ""
			if v.created.Location != location || cleansUp != isGlue || c.SelfMaintained() == isGlue {
				t.Errorf("%s: the table was created with %+v", service, v.created)
			}
		})
	}
}

func TestVendedKeysAreChosenAndRenewed(t *testing.T) {
	v := startVendor(t)
	issued, oldestValid, lifetime := 0, 0, time.Hour
	v.grants = func() (all []object) {
		issued++
		for key, prefix := range map[string]string{"metadata": "s3", "data": "s3://lake/orders/data",
			"none": "s3://lake/orders/data/other"} {
			all = append(all, object{"prefix": prefix, "config": object{"s3.access-key-id": key, "s3.secret-access-key": "s",
				"s3.session-token":               fmt.Sprint(issued),
				"s3.session-token-expires-at-ms": fmt.Sprint(time.Now().Add(lifetime).UnixMilli())}})
		}
		return all
	}
	v.before = func(w http.ResponseWriter, r *http.Request) bool {
		if !isForStore(r) {
			return r.Header.Get("X-Iceberg-Access-Delegation") != "vended-credentials" && refuse(w, r, http.StatusBadRequest, "")
		}
		hasKey := strings.Contains(r.Header.Get("Authorization"), "Credential="+strings.Split(r.URL.Path, "/")[3])
		isValid := hasKey && r.Header.Get("X-Amz-Security-Token") >= fmt.Sprint(oldestValid)
		return !isValid && refuse(w, r, http.StatusForbidden, "AccessDenied")
	}
	c := must(v.connect(""))
	table := c.appendFiles(c.create(), 2)
	v.locked(func() { oldestValid = 2 })
	c.file(table)
	v.locked(func() { oldestValid = 4 })
	path := table.NewFilePath()
	wantError(t, writeFile(t.Context(), table.Storage, path, []byte{1}), "write "+path+": the access key does not allow")

	v.locked(func() { lifetime = time.Second })
	c.load()
	harness.Eventually(t, "keys that still work are renewed", func() (renewed bool) {
		c.file(table)
		v.locked(func() { renewed = issued > 4 })
		return renewed
	})
}

func TestDoubtfulCommitHappensOnce(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusConflict, http.StatusTooManyRequests, http.StatusGatewayTimeout} {
		for _, applied := range []bool{false, true} {
			v, failures := startVendor(t), 2
			v.before = func(w http.ResponseWriter, r *http.Request) bool {
				if r.Method != http.MethodPost || v.table == nil || failures == 0 {
					return false
				}
				failures--
				if applied {
					v.serve(httptest.NewRecorder(), r)
				}
				if status == http.StatusOK {
					fmt.Fprint(w, "<html>Back soon</html>")
					return true
				}
				return refuse(w, r, status, "trouble")
			}
			c := must(v.connect(""))
			table := c.create()
			_, err := table.Commit(t.Context(), Change{Added: c.file(table)})
			hasWaited := strings.Contains(fmt.Sprint(c.waits), "trouble") || strings.Contains(fmt.Sprint(c.waits), "not that of an Iceberg")
			table = c.load()
			if errors.Is(err, ErrConflict) != applied || hasWaited == applied || len(table.Snapshots) != 1 {
				t.Errorf("status %d, applied %t: %v, with %d snapshots", status, applied, err, len(table.Snapshots))
			}
			must(table.Files(t.Context()))
		}
	}
}

func TestMissingRouteAndBucketAreOutages(t *testing.T) {
	v, requests := startVendor(t), 0
	v.before = func(w http.ResponseWriter, r *http.Request) bool {
		if requests++; requests%2 == 1 {
			return false
		} else if isForStore(r) {
			return refuse(w, r, http.StatusNotFound, "NoSuchBucket")
		}
		http.NotFound(w, r)
		return true
	}
	c := must(v.connect(""))
	c.create()
	c.file(c.load())
	wantError(t, errors.New(fmt.Sprint(c.waits)), "the bucket lake does not exist")
}

func TestDeniedDeletionsWarnOnce(t *testing.T) {
	v := startVendor(t)
	v.before = func(w http.ResponseWriter, r *http.Request) bool {
		return r.Method == http.MethodDelete && refuse(w, r, http.StatusForbidden, "AccessDenied")
	}
	c := must(v.connect(""))
	table := c.create()
	for range 2 {
		table = must(c.appendFiles(table, 3).Expire(t.Context(), Retention{}, later))
	}
	if len(table.Snapshots) != 1 || len(c.warnings) != 1 {
		t.Errorf("%d snapshots, and the warnings %q", len(table.Snapshots), c.warnings)
	}
}
