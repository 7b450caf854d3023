// SPDX-License-Identifier: Apache-2.0

// Serves franz-go's implementation of the schema registry API; see schema_registry.py.
//
// It prints its URL, and then takes the lines "down" and "up" from its input, which it repeats once
// they are in effect. It exits at the end of the input.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr/srfake"
)

// serveTLS puts TLS in front of the server at plain, and returns the new URL.
func serveTLS(plain, pem string) string {
	target, err := url.Parse(plain)
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		log.Fatal(http.ServeTLS(listener, httputil.NewSingleHostReverseProxy(target), pem, pem))
	}()
	return "https://" + listener.Addr().String()
}

func main() {
	authorization := flag.String("authorization", "", "the header that each request must have")
	pem := flag.String("pem", "", "a file with a key and its certificate, to serve TLS")
	flag.Parse()

	var isDown atomic.Bool
	registry := srfake.New(srfake.WithAuth(*authorization))
	registry.Intercept(func(response http.ResponseWriter, _ *http.Request) bool {
		refuses := isDown.Load()
		if refuses {
			response.WriteHeader(http.StatusServiceUnavailable)
		}
		return refuses
	})
	if *pem == "" {
		fmt.Println(registry.URL())
	} else {
		fmt.Println(serveTLS(registry.URL(), *pem))
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		isDown.Store(input.Text() == "down")
		fmt.Println(input.Text())
	}
}
