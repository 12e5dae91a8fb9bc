package buckets

import (
	"cmp"
	"crypto/hmac"
	"crypto/md5"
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
	keys            azureKeys
}

func openAzure(container, prefix string, options url.Values) (_ bucket.Store, err error) {
	a := &azure{client: http.Client{Transport: newTransport()}, account: os.Getenv("AZURE_STORAGE_ACCOUNT"), prefix: prefix}
	if a.keys, err = findAzureKeys(options); err != nil || a.account == "" {
		return nil, cmp.Or(err, errAzureKeys)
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
	u := *a.container
	if name != "" {
		u.Path += "/" + a.prefix + name
	}
	u.RawQuery = encodeQuery(query)
	return &http.Request{Method: method, URL: &u,
		Header: http.Header{"X-Ms-Version": {"2021-12-02"}, "X-Ms-Date": {time.Now().UTC().Format(http.TimeFormat)}}}
}

func encodeQuery(query url.Values) string { return strings.ReplaceAll(query.Encode(), "+", "%20") }

// sign authorizes a request with the shared key. All its headers but Content-MD5 must be Azure's own.
func (a *azure) sign(r *http.Request) {
	mac, query := hmac.New(sha256.New, a.keys.key), r.URL.Query()
	// A length of 0 is left out.
	fmt.Fprintf(mac, "%s\n\n\n%.0d\n%s%s", r.Method, r.ContentLength, r.Header.Get("Content-MD5"), strings.Repeat("\n", 8))
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		if strings.HasPrefix(name, "X-Ms-") {
			fmt.Fprintf(mac, "%s:%s\n", strings.ToLower(name), r.Header.Get(name))
		}
	}
	fmt.Fprintf(mac, "/%s%s", a.account, r.URL.EscapedPath())
	for _, name := range slices.Sorted(maps.Keys(query)) {
		fmt.Fprintf(mac, "\n%s:%s", name, query.Get(name))
	}
	r.Header.Set("Authorization", "SharedKey "+a.account+":"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
}

func (a *azure) authorize(r *http.Request) error {
	switch {
	case len(a.keys.key) > 0:
		a.sign(r)
		return nil
	case a.keys.identity != nil:
		token, err := a.keys.identity.bearer()
		r.Header.Set("Authorization", "Bearer "+token)
		return err
	}
	signature, err := a.keys.signature()
	query := r.URL.Query()
	maps.Copy(query, signature)
	r.URL.RawQuery = encodeQuery(query)
	return err
}

func (a *azure) send(r *http.Request) (*http.Response, error) {
	if err := a.authorize(r); err != nil {
		return nil, err
	}
	response, err := a.client.Do(r)
	if err != nil {
		return nil, markNetwork(fmt.Errorf("%s: %w", r.URL.Host, errors.Unwrap(err))) // without the URL, which may hold the token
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
	case code == "Md5Mismatch":
		return nil, passing{errChecksum}
	case response.StatusCode == http.StatusForbidden || response.StatusCode == http.StatusUnauthorized:
		return nil, fmt.Errorf("%s (check AZURE_STORAGE_ACCOUNT, its key, token or role, and this machine's clock)", code)
	default:
		return nil, markStatus(response.StatusCode, fmt.Errorf("status %d %s", response.StatusCode, code))
	}
}

// sendPatiently repeats a request that has no body.
func (a *azure) sendPatiently(r *http.Request) (response *http.Response, err error) {
	err = repeat(func() (err error) {
		response, err = a.send(r.Clone(r.Context()))
		return err
	})
	return response, err
}

func discard(response *http.Response, err error) error {
	if err == nil {
		response.Body.Close()
	}
	return err
}

func (a *azure) Put(name string, size int64, body io.Reader) error {
	return upload(size, body, md5.New(), func(body io.Reader, sum []byte) error {
		r := a.request(http.MethodPut, name, nil)
		r.Header.Set("X-Ms-Blob-Type", "BlockBlob")
		r.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum))
		r.Body, r.ContentLength = io.NopCloser(body), size
		return discard(a.send(r))
	})
}

func (a *azure) Get(name string, offset, length int64) (io.ReadCloser, error) {
	r := a.request(http.MethodGet, name, nil)
	if length != bucket.Whole {
		r.Header.Set("X-Ms-Range", byteRange(offset, length))
	}
	response, err := a.sendPatiently(r)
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
	var result struct {
		XMLName    xml.Name `xml:"EnumerationResults"`
		Names      []string `xml:"Blobs>Blob>Name"`
		NextMarker string
	}
	err = a.decode(a.request(http.MethodGet, "", query), &result)
	for _, name := range result.Names {
		names = append(names, strings.TrimPrefix(name, a.prefix))
	}
	return names, result.NextMarker, err
}

func (a *azure) Delete(name string) error {
	return unlessMissing(discard(a.sendPatiently(a.request(http.MethodDelete, name, nil))))
}

// Copy passes the bytes through this machine, because Azure's own copy shows an object before it is whole.
func (a *azure) Copy(from, to string) error {
	response, err := a.sendPatiently(a.request(http.MethodHead, from, nil))
	if err = discard(response, err); err != nil {
		return err
	}
	return bucket.Transfer(a, from, a, to, response.ContentLength)
}
