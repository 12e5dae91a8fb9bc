package payload

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

var (
	firstNames = strings.Fields("Ada Bruno Chen Dalia Emil Fatima Grete Hiro Ines Jonas Kofi Lena Milena Noor Oscar Priya")
	lastNames  = strings.Fields("Alvarez Brod Costa Dubois Eriksen Fischer Gupta Haddad Ito Jones Kim Lopez Mensah Novak Okafor Park")
	statuses   = strings.Fields("created paid packed shipped delivered returned")
	materials  = strings.Fields("bamboo brass canvas ceramic copper cotton felt glass leather linen marble oak paper steel walnut wool")
	products   = strings.Fields("basket blanket bottle bowl chair clock desk frame jacket kettle lamp mirror notebook shelf tray vase")
	noteWords  = strings.Fields("please leave at the door ring twice gift wrap call before noon fragile neighbour upstairs thanks")
)

// appendOrder appends the nth order to an empty buffer. The order has as many items as fit, and a note fills it up to size bytes.
func appendOrder(order []byte, random *rand.Rand, n, size int) []byte {
	const noteStart, end = `],"note":"`, `"}`
	pick := func(words []string) string { return words[random.IntN(len(words))] }
	order = fmt.Appendf(order, `{"order_id":"%016x%016x","created_at":%d,"status":"%s","customer":{"id":%d,"name":"%s %s"},"items":[`,
		random.Uint64(), random.Uint64(), 1_790_000_000_000+int64(n),
		pick(statuses), random.IntN(1e7), pick(firstNames), pick(lastNames))
	for separator := ""; ; separator = "," {
		longer := fmt.Appendf(order, `%s{"product_id":"%016x%016x","name":"%s %s","quantity":%d,"price":%d.%02d,"currency":"EUR"}`,
			separator, random.Uint64(), random.Uint64(),
			pick(materials), pick(products), 1+random.IntN(9), random.IntN(500), random.IntN(100))
		if len(longer)+len(noteStart)+len(end) > size {
			break
		}
		order = longer
	}
	order = append(order, noteStart...)
	for len(order) < size {
		order = append(order, pick(noteWords)+" "...)
	}
	return append(order[:max(size-len(end), 0)], end...)
}
