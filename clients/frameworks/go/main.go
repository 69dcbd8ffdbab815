// Command apps serves the app of ../README.md in the framework that its argument names.
package main

import (
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"
)

var apps = map[string]func(stages) http.Handler{"http": newHTTP, "chi": newChi, "gin": newGin, "echo": newEcho, "echo5": newEcho5}

func main() {
	flag.Parse()
	log.Fatal(serve(flag.Arg(0))) //nolint:forbidigo // a main ends its process
}

func serve(framework string) error {
	newApp, ok := apps[framework]
	if !ok {
		return fmt.Errorf("no app is named %q; use http, chi, gin, echo or echo5", framework)
	}

	s, err := newStages(os.Getenv("WEIR"))
	if err != nil {
		return err
	}

	server := http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), Handler: newApp(s), ReadHeaderTimeout: time.Minute}
	return server.ListenAndServe()
}
