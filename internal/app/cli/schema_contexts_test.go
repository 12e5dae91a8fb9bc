package cli

import (
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

func TestSubjectsInContextsUseTheirOwnSchemas(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.set(command.RegistryVariable, startRegistry(t, sh.start()))
	for subject, fields := range map[string][2]string{"us-value": {"tax", "net"}, ":.eu:pay-value": {"net", "tax"}} {
		text := fmt.Appendf(nil, `{"type":"record","name":"P","fields":[{"name":%q,"type":"long"},{"name":%q,"type":"long"}]}`, fields[0], fields[1])
		sh.must("", "schema", "register", subject, writeSchema(t, "p.avsc", text))
	}
	const data, encoded = `{"net":100,"tax":19}`, "AAAAAAHIASY="
	sh.must("", "topic", "create", "pay")
	sh.must("", "produce", "pay", data, "--value-schema", ":.eu:pay-value")
	sh.says("consume pay -e --decode base64", encoded)
	sh.says("consume pay -e --decode schema", data)

	sh.createIndexed("keyed")
	sh.must("", "produce", "keyed", "found", "-k", data, "--key-schema", ":.eu:pay-value")
	sh.says("consume keyed --key-base64 "+encoded, "found")
	contains(t, sh.must("", "consume", "keyed", "--key", data, "--key-schema", ":.eu:pay-value"), "found")
	sh.exits(1, "consume keyed -e --decode schema -f %k", "--schema-context")
	sh.says("consume keyed -e --decode schema -f %k --schema-context .eu", data)
}
