package convert_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

func TestAnyKeyIsReadByItsBytes(t *testing.T) {
	url := startRegistry(t)
	ask(t, "POST", url+"/subjects/t-key/versions", `{"schema":"\"long\""}`)
	decode := func(class, url, key string) (any, error) {
		c, err := convert.NewForAnyKey(class, map[string]string{"schema.registry.url": url, "schemas.enable": "false"}, convert.Registry{})
		if err != nil {
			t.Fatal(err)
		}
		_, value, err := convert.ForTopic(c, "t").Decode([]byte(key))
		return value, err
	}
	const framed, envelope = "\x00\x00\x00\x00\x01\x0e", ` {"payload": 7, "schema": {"type": "int64"}}`
	for _, c := range [][2]string{{"Avro", framed}, {"Avro", envelope}, {"Json", envelope}} {
		if got, err := decode(c[0], url, c[1]); got != int64(7) {
			t.Errorf("%q: got %v, %v", c, got, err)
		}
	}
	for _, c := range [][2]string{
		{"Json", "1.10"}, {"Json", `{"schema":"public","payload":1}`}, {"Json", `a "payload"`}, {"Avro", "text"},
		{"Avro", ""}, {"Avro", "\x00\x00\x00\x00\x00\x00\x00\x07"},
	} {
		got, err := decode(c[0], url, c[1])
		if raw, isRaw := got.([]byte); !isRaw || string(raw) != c[1] {
			t.Errorf("%q: got %v, %v", c, got, err)
		}
	}
	for _, key := range []string{"\x00\x00\x00\x00\x09\x0e", `{"schema":{"type":"int64"},"payload":"x"}`} {
		if got, err := decode("Avro", url, key); !strings.Contains(fmt.Sprint(err), "set key.converter=") {
			t.Errorf("%q: got %v, %v", key, got, err)
		}
	}
	if got, err := decode("Json", url, framed); !strings.Contains(fmt.Sprint(err), "its id can change") {
		t.Errorf("beside JSON values: got %v, %v", got, err)
	}
	broken := httptest.NewServer(http.NotFoundHandler())
	defer broken.Close()
	if got, err := decode("Avro", broken.URL, framed); !errors.As(err, new(*connect.RetryError)) {
		t.Errorf("without the registry: got %v, %v", got, err)
	}
}
