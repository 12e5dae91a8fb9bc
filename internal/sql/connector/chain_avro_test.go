//go:build integration

package connector_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/test/harness"
)

func TestAvroIsReadAsItsLibraryDoes(t *testing.T) {
	t.Parallel()
	jars := os.Getenv("GREGOR_AVRO_JARS")
	if jars == "" {
		t.Fatal(`Avro's library is missing; run this test with "make sql-schemas"`)
	}
	command := exec.Command("java", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(jars, "*"), "testdata/avro/Resolve.java")
	java, err := harness.StartPiped(command, filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(java.Kill)
	compareChains(t, schema.Avro, func(writer, reader string, data []byte) (string, error) {
		defer time.AfterFunc(harness.Patience, java.Kill).Stop()
		_, writeErr := fmt.Fprintf(java.Input, "%s\n%s\n%s\n", writer, reader, base64.StdEncoding.EncodeToString(data))
		answer, readErr := java.Output.ReadString('\n')
		if err := errors.Join(writeErr, readErr); err != nil {
			return "", fmt.Errorf("the library has not answered: %w\n%s", err, java.Tail(4000))
		}
		if !strings.HasPrefix(answer, "{") {
			return "", fmt.Errorf("the library refuses to read %s with %s: %s", writer, reader, answer)
		}
		return answer, nil
	})
}
