package command

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
)

// ConnectHelp is the help for --connect.
const ConnectHelp = "`URL` of the REST API (default $" + ConnectVariable + ",\nor the cluster's own, or " + setup.ConnectAddress + ")"

// ConnectRetry is the delay between retries while the workers rebalance connectors and tasks.
const ConnectRetry = 300 * time.Millisecond

// ConnectClient is a client of Kafka Connect's REST API.
type ConnectClient struct {
	To      Service
	Web     *http.Client
	timeout time.Duration
}

// ConnectClient returns a client for the URL of --connect, which may be empty.
func (c *Connection) ConnectClient(url string) (*ConnectClient, error) {
	to, err := c.ServiceOf(ConnectAPI, url, ConnectVariable, c.Environment().Defaults.Connect)
	if err != nil {
		return nil, err
	}
	return &ConnectClient{to, &http.Client{Transport: c.Transport(ConnectAPI, to)}, c.Timeout}, nil
}

// Request sends a request, and decodes the response into the last argument, unless that is nil. It returns the status of a
// successful response. Workers respond with status 409 during a rebalance, in which case it retries.
func (s *ConnectClient) Request(parent context.Context, method, path string, body, into any) (status int, err error) {
	ctx, cancel := context.WithTimeout(parent, s.timeout)
	defer cancel()
	text := []byte(nil)
	if body != nil {
		if text, err = json.Marshal(body); err != nil {
			return 0, err
		}
	}
	for {
		status, response, err := s.send(ctx, method, s.To.URL+path, text)
		if err != nil {
			return 0, err
		}
		if status < 300 {
			if into == nil {
				return status, nil
			}
			return status, json.Unmarshal(response, into)
		}
		var refusal struct {
			Message string `json:"message"`
		}
		if json.Unmarshal(response, &refusal) != nil || refusal.Message == "" {
			refusal.Message = fmt.Sprintf("%s returned status %d: %s", s.To.URL, status,
				strings.TrimSpace(string(response)))
		}
		refused := &ConnectRefusal{status, refusal.Message}
		if status != http.StatusConflict {
			return 0, refused
		}
		var posted struct{ Name string }
		creates := method == http.MethodPost && path == "/connectors" && json.Unmarshal(text, &posted) == nil
		if creates { // the status is the same for a name that is taken and for a rebalance
			if exists, _ := s.Exists(parent, strings.TrimSpace(posted.Name)); exists {
				return 0, AlreadyDone(&ConnectRefusal{status, "Connector " + posted.Name + " already exists"})
			}
		}
		select {
		case <-ctx.Done():
			return 0, refused
		case <-time.After(ConnectRetry):
		}
	}
}

// ConnectRefusal is an error response of the REST API. Its status is the only code that Kafka Connect sends.
type ConnectRefusal struct {
	Status  int
	message string
}

func (e *ConnectRefusal) Error() string { return e.message }

// Exists reports whether there is a connector with that name.
func (s *ConnectClient) Exists(ctx context.Context, name string) (bool, error) {
	var names []string
	_, err := s.Request(ctx, http.MethodGet, "/connectors", nil, &names)
	return slices.Contains(names, name), err
}

func (s *ConnectClient) send(ctx context.Context, method, address string, body []byte) (status int, response []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return 0, nil, UsageError{Err: err}
	}
	request.Header.Set("Content-Type", "application/json")
	if err := s.To.Authorize(request); err != nil {
		return 0, nil, err
	}
	answered, err := s.Web.Do(request)
	if wrong, ok := errors.AsType[WrongServiceError](err); ok {
		return 0, nil, wrong
	} else if IsRefused(err) {
		return 0, nil, fmt.Errorf("cannot connect to %s: connection refused; start a node with \"gregor start\", or choose another address with --connect URL", s.To.URL)
	} else if err != nil {
		return 0, nil, fmt.Errorf("cannot reach %s: %w", s.To.URL, err)
	}
	defer answered.Body.Close()
	response, err = io.ReadAll(answered.Body)
	return answered.StatusCode, response, err
}
