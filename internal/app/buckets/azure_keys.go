package buckets

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/textfile"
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
		return azureKeys{identity: &azureIdentity{client: http.Client{Transport: newTransport(), Timeout: stallTimeout}}}, nil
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
	// renewBefore is how long before its end a token is renewed.
	renewBefore = 5 * time.Minute
	// askEvery limits the requests to the token service.
	askEvery = time.Second
)

// azureIdentity gets tokens for the workload identity of a pod, or else for the managed identity of the machine.
type azureIdentity struct {
	client http.Client

	mu            sync.Mutex
	token         string
	ends, askedAt time.Time
	err           error // of the last request
}

func (i *azureIdentity) bearer() (string, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if time.Until(i.ends) < renewBefore && time.Since(i.askedAt) >= askEvery {
		i.err = i.renew()
		i.askedAt = time.Now()
	}
	if i.err != nil && !time.Now().Before(i.ends) {
		return "", fmt.Errorf("cannot get a token for the identity: %w", i.err)
	}
	return i.token, nil
}

func (i *azureIdentity) renew() error {
	request, err := tokenRequest()
	if err != nil {
		return err
	}
	response, err := i.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var answer struct {
		Token   string      `json:"access_token"`
		Seconds json.Number `json:"expires_in"` // one of the services sends a string
		Error   string      `json:"error_description"`
	}
	_ = json.NewDecoder(io.LimitReader(response.Body, 1<<20)).Decode(&answer) // the checks below cover a wrong answer
	seconds, err := answer.Seconds.Int64()
	if response.StatusCode != http.StatusOK || answer.Token == "" || err != nil {
		return fmt.Errorf("%s answers with status %d: %s", request.URL.Host, response.StatusCode, cmp.Or(answer.Error, "no token"))
	}
	i.token, i.ends = answer.Token, time.Now().Add(time.Duration(seconds)*time.Second)
	return nil
}

// tokenRequest follows the variables that Azure's own libraries read.
func tokenRequest() (*http.Request, error) {
	client, file := os.Getenv("AZURE_CLIENT_ID"), os.Getenv("AZURE_FEDERATED_TOKEN_FILE")
	if file == "" {
		query := url.Values{"api-version": {"2018-02-01"}, "resource": {storageResource}}
		if client != "" {
			query.Set("client_id", client)
		}
		host := strings.TrimSuffix(cmp.Or(os.Getenv("AZURE_POD_IDENTITY_AUTHORITY_HOST"), "http://169.254.169.254"), "/")
		request, err := http.NewRequest(http.MethodGet, host+"/metadata/identity/oauth2/token?"+query.Encode(), nil)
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
	request, err := http.NewRequest(http.MethodPost, address, strings.NewReader(form.Encode()))
	if err == nil {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	return request, err
}
