package main

// "make bento-test" builds the plugin with these components only, because all of them take half an hour to compile.
import (
	_ "github.com/warpstreamlabs/bento/public/components/io"
	_ "github.com/warpstreamlabs/bento/public/components/pure"
)
