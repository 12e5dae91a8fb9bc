package buckets

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

type azure struct {
	client          http.Client
	container       *url.URL
	account, prefix string
	key             []byte     // empty with a token
	token           url.Values // a shared access signature
}

func openAzure(container, prefix string, options url.Values) (bucket.Store, error) {
	a := &azure{client: http.Client{Transport: newTransport()}, account: os.Getenv("AZURE_STORAGE_ACCOUNT"), prefix: prefix}
	var badKey, badToken error
	a.key, badKey = base64.StdEncoding.DecodeString(strings.TrimSpace(os.Getenv("AZURE_STORAGE_KEY")))
	a.token, badToken = url.ParseQuery(strings.TrimPrefix(strings.TrimSpace(os.Getenv("AZURE_STORAGE_SAS_TOKEN")), "?"))
	if a.account == "" || badKey != nil || badToken != nil || (len(a.key) == 0) == (len(a.token) == 0) {
		return nil, errors.New("azblob:// needs AZURE_STORAGE_ACCOUNT, and either AZURE_STORAGE_KEY in Base64 or AZURE_STORAGE_SAS_TOKEN")
	}
	endpoint, err := parseEndpoint(cmp.Or(options.Get("endpoint"), "https://"+a.account+".blob.core.windows.net"))
	if err != nil {
		return nil, err
	}
	endpoint.Path += "/" + container
	a.container = endpoint
	return a, nil
}

// request returns a request for an object, or for the container if the name is empty.
func (a *azure) request(method, name string, query url.Values) *http.Request {
	u, all := *a.container, maps.Clone(a.token)
	if name != "" {
		u.Path += "/" + a.prefix + name
	}
	maps.Copy(all, query)
	u.RawQuery = strings.ReplaceAll(all.Encode(), "+", "%20")
	return &http.Request{Method: method, URL: &u,
		Header: http.Header{"X-Ms-Version": {"2021-12-02"}, "X-Ms-Date": {time.Now().UTC().Format(http.TimeFormat)}}}
}

// sign authorizes a request with the shared key. All its headers must be Azure's own.
func (a *azure) sign(r *http.Request) {
	mac, query := hmac.New(sha256.New, a.key), r.URL.Query()
	fmt.Fprintf(mac, "%s\n\n\n%.0d%s", r.Method, r.ContentLength, strings.Repeat("\n", 9)) // a length of 0 is left out
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		fmt.Fprintf(mac, "%s:%s\n", strings.ToLower(name), r.Header.Get(name))
	}
	fmt.Fprintf(mac, "/%s%s", a.account, r.URL.EscapedPath())
	for _, name := range slices.Sorted(maps.Keys(query)) {
		fmt.Fprintf(mac, "\n%s:%s", name, query.Get(name))
	}
	r.Header.Set("Authorization", "SharedKey "+a.account+":"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
}

func (a *azure) send(r *http.Request) (*http.Response, error) {
	if len(a.key) > 0 {
		a.sign(r)
	}
	response, err := a.client.Do(r)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.URL.Host, errors.Unwrap(err)) // without the URL, which may hold the token
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return response, nil
	}
	response.Body.Close()
	switch code := response.Header.Get("X-Ms-Error-Code"); {
	case response.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return &http.Response{Body: http.NoBody}, nil
	case code == "BlobNotFound":
		return nil, bucket.ErrMissing
	case code == "ContainerNotFound":
		return nil, fmt.Errorf("the container %s does not exist: create it", path.Base(a.container.Path))
	case response.StatusCode == http.StatusForbidden:
		return nil, fmt.Errorf("%s (check AZURE_STORAGE_ACCOUNT, its key or token, and this machine's clock)", code)
	default:
		return nil, fmt.Errorf("status %d %s", response.StatusCode, code)
	}
}

func (a *azure) call(r *http.Request) error {
	response, err := a.send(r)
	if err == nil {
		response.Body.Close()
	}
	return err
}

func (a *azure) Put(name string, size int64, body io.Reader) error {
	r, guarded := a.request(http.MethodPut, name, nil), &requestBody{r: body}
	defer guarded.end()
	r.Header.Set("X-Ms-Blob-Type", "BlockBlob")
	r.Body, r.ContentLength = io.NopCloser(guarded), size
	return a.call(r)
}

func (a *azure) Get(name string, offset, length int64) (io.ReadCloser, error) {
	r := a.request(http.MethodGet, name, nil)
	if length != bucket.Whole {
		r.Header.Set("X-Ms-Range", byteRange(offset, length))
	}
	response, err := a.send(r)
	if err != nil {
		return nil, err
	}
	return download{response.Body}, nil
}

func (a *azure) List(dir, page string) (names []string, next string, err error) {
	query := url.Values{"restype": {"container"}, "comp": {"list"}, "maxresults": {"1000"}, "prefix": {a.prefix + dir}}
	if page != "" {
		query.Set("marker", page)
	}
	response, err := a.send(a.request(http.MethodGet, "", query))
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	var result struct {
		XMLName    xml.Name `xml:"EnumerationResults"`
		Names      []string `xml:"Blobs>Blob>Name"`
		NextMarker string
	}
	err = xml.NewDecoder(response.Body).Decode(&result)
	for _, name := range result.Names {
		names = append(names, strings.TrimPrefix(name, a.prefix))
	}
	return names, result.NextMarker, err
}

func (a *azure) Delete(name string) error {
	return unlessMissing(a.call(a.request(http.MethodDelete, name, nil)))
}

// Copy passes the bytes through this machine, because Azure's own copy shows an object before it is whole.
func (a *azure) Copy(from, to string) error {
	response, err := a.send(a.request(http.MethodGet, from, nil))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return a.Put(to, response.ContentLength, response.Body)
}
