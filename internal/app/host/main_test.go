package host_test

import (
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestMain(m *testing.M) { apptest.Main(m) }
