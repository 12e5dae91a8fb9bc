package serde

// Deprecated: Use [Default].
func Auto[T any]() (Serde[T], bool) { return Default[T]() }

// Deprecated: Use [New].
func Of[T any](encode func(dst []byte, v T) ([]byte, error), decode func(b []byte) (T, error)) Serde[T] {
	return New(encode, decode)
}
