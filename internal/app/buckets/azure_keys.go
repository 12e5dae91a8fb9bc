package buckets

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/security/oauth"
)

// azureKeys authorizes requests in one of four ways.
type azureKeys struct {
	key       []byte
	token     url.Values // a shared access signature
	tokenFile string     // is read for each request, so that the token can be renewed
	identity  *azureIdentity
}

var errAzureKeys = errors.New("azblob:// needs AZURE_STORAGE_ACCOUNT, and one of AZURE_STORAGE_KEY in Base64, " +
	"AZURE_STORAGE_SAS_TOKEN, AZURE_STORAGE_SAS_TOKEN_FILE and the option auth=identity")

func findAzureKeys(options url.Values) (k azureKeys, err error) {
	switch auth := options.Get("auth"); auth {
	case "":
	case "identity":
		return azureKeys{identity: newAzureIdentity()}, nil
	default:
		return k, fmt.Errorf("the bucket URL has auth=%s: use auth=identity, or leave it out", auth)
	}
	var badKey, badToken error
	k.key, badKey = base64.StdEncoding.DecodeString(strings.TrimSpace(os.Getenv("AZURE_STORAGE_KEY")))
	k.token, badToken = parseSignature(os.Getenv("AZURE_STORAGE_SAS_TOKEN"))
	k.tokenFile = os.Getenv("AZURE_STORAGE_SAS_TOKEN_FILE")
	if given := min(len(k.key), 1) + min(len(k.token), 1) + min(len(k.tokenFile), 1); given != 1 || badKey != nil || badToken != nil {
		return k, errAzureKeys
	}
	return k, nil
}

func parseSignature(text string) (url.Values, error) {
	return url.ParseQuery(strings.TrimPrefix(strings.TrimSpace(text), "?"))
}

// signature returns the shared access signature, which may be empty.
func (k azureKeys) signature() (url.Values, error) {
	if k.tokenFile == "" {
		return k.token, nil
	}
	return textfile.Read(k.tokenFile, func(data []byte) (url.Values, error) {
		text, _ := textfile.Decode(data) // anything but text gets the error below
		token, err := parseSignature(text)
		if err != nil || !token.Has("sig") {
			return nil, errors.New("AZURE_STORAGE_SAS_TOKEN_FILE has no shared access signature")
		}
		return token, nil
	})
}

const (
	storageResource = "https://storage.azure.com/"
	// askEvery limits the requests to a token service that fails.
	askEvery = time.Second
)

// azureIdentity gets tokens for the workload identity of a pod, or else for the managed identity of the machine.
type azureIdentity struct {
	tokens oauth.Client

	mu       sync.Mutex
	failedAt time.Time
	err      error // of the last request
}

func newAzureIdentity() *azureIdentity {
	client := &http.Client{Transport: newTransport(), Timeout: stallTimeout}
	return &azureIdentity{tokens: oauth.Client{HTTP: client, Request: tokenRequest}}
}

func (i *azureIdentity) bearer() (string, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if time.Since(i.failedAt) < askEvery {
		return "", i.err
	}
	token, err := i.tokens.Token(context.Background())
	if err != nil {
		i.failedAt, i.err = time.Now(), fmt.Errorf("cannot get a token for the identity: %w", err)
		return "", i.err
	}
	return token, nil
}

// tokenRequest follows the variables that Azure's own libraries read.
func tokenRequest(ctx context.Context) (*http.Request, error) {
	client, file := os.Getenv("AZURE_CLIENT_ID"), os.Getenv("AZURE_FEDERATED_TOKEN_FILE")
	if file == "" {
		query := url.Values{"api-version": {"2018-02-01"}, "resource": {storageResource}}
		if client != "" {
			query.Set("client_id", client)
		}
		host := strings.TrimSuffix(cmp.Or(os.Getenv("AZURE_POD_IDENTITY_AUTHORITY_HOST"), "http://169.254.169.254"), "/")
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, host+"/metadata/identity/oauth2/token?"+query.Encode(), nil)
		if err == nil {
			request.Header.Set("Metadata", "true")
		}
		return request, err
	}
	assertion, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	form := url.Values{"grant_type": {"client_credentials"}, "client_id": {client}, "scope": {storageResource + ".default"},
		"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"},
		"client_assertion":      {strings.TrimSpace(string(assertion))}}
	host := strings.TrimSuffix(cmp.Or(os.Getenv("AZURE_AUTHORITY_HOST"), "https://login.microsoftonline.com"), "/")
	address := host + "/" + url.PathEscape(os.Getenv("AZURE_TENANT_ID")) + "/oauth2/v2.0/token"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(form.Encode()))
	if err == nil {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	return request, err
}
