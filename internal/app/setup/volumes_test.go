package setup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNewNodeGoesWhereItsVolumeIs(t *testing.T) {
	anonymous := "/var/lib/docker/volumes/" + strings.Repeat("0a", 32) + "/_data"
	for name, c := range map[string]struct{ data, volume, file, variable, want, why string }{
		"Bitnami":         {data: anonymous, volume: "/bitnami", file: "/bitnami/kafka/config/log4j.xml", want: "/bitnami/gregor"},
		"a variable":      {data: anonymous, volume: "/mnt/k", variable: "KAFKA_LOG_DIRS=/mnt/k/logs/", want: "/mnt/k/logs/gregor"},
		"another volume":  {data: anonymous, volume: "/tmp", want: "/data"},
		"Kafka's logs":    {data: anonymous, volume: "/kafka", file: "/kafka/logs/meta.properties", want: "/data", why: "Kafka's logs"},
		"/data is chosen": {data: "/var/lib/docker/volumes/mine/_data", volume: "/kafka", want: "/data"},
		"/data is bound":  {data: "/srv/x", volume: "/kafka", want: "/data", why: "something else"},
		"it has begun":    {data: "/srv/x", volume: "/kafka", file: "/kafka/gregor/kafka-env", want: "/kafka/gregor"},
	} {
		root := t.TempDir()
		table := fmt.Sprintf("1 0 8:1 %s /data rw - ext4 /dev/a rw\n2 0 8:1 /v %s rw - ext4 /dev/a rw\n", c.data, c.volume)
		for _, file := range []string{"/proc/self/mountinfo", cmp.Or(c.file, c.volume+"/.gitkeep")} {
			if err := errors.Join(os.MkdirAll(filepath.Dir(root+file), 0o700), os.WriteFile(root+file, []byte(table), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		o, problems, err := Options{KafkaEnv: true, DataDir: "/data", Environ: []string{c.variable}, root: root}.PlaceData()
		if err != nil || o.DataDir != c.want || len(problems) > 0 != (c.why != "") || !strings.Contains(fmt.Sprint(problems), c.why) {
			t.Errorf("%s: got %s, %v, %v", name, o.DataDir, problems, err)
		}
	}
}
