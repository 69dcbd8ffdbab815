// Command bench measures Weir from outside, on the processes that the scripts in
// chaos/ start. It prints Markdown for docs/benchmarks.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http/httputil"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1) //nolint:forbidigo // this is main
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 1 && args[0] == "policies":
		policies(os.Stdout)
		return nil
	case len(args) == 8 && args[0] == "keys":
		return keys(ctx, os.Stdout, args[1], args[2:])
	case len(args) == 6 && args[0] == "speed":
		return speed(ctx, os.Stdout, args[1], args[2], args[3], args[4], args[5])
	case len(args) == 2 && args[0] == "wire":
		return serve(ctx, args[1], tunnels(&httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}, Transport: &sea{}}))
	case len(args) > 6 && args[0] == "compare":
		return compare(ctx, os.Stdout, args[1], args[2], args[3:6], args[6:])
	case len(args) == 3 && args[0] == "ocean":
		return ocean(ctx, args[1], args[2])
	case len(args) == 4 && args[0] == "play":
		return play(ctx, os.Stdin, os.Stdout, args[1:])
	}
	return errors.New("run the scripts in chaos/")
}
