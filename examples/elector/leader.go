// Queries the elector sidecar and prints whether this pod is the leader: go run leader.go
//
// ELECTOR_GET_URL is the sidecar (default: http://localhost:6060/). POD_NAME defaults to the host name.
package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"time"
)

var client = http.Client{Timeout: 2 * time.Second}

func leads(url, me string) bool {
	response, err := client.Get(url)
	if err != nil {
		return false // without a response, assume that another pod leads
	}
	defer response.Body.Close()
	var leader struct {
		Name string `json:"name"`
	}
	return response.StatusCode == http.StatusOK && json.NewDecoder(response.Body).Decode(&leader) == nil && leader.Name == me
}

func main() {
	url, me := os.Getenv("ELECTOR_GET_URL"), os.Getenv("POD_NAME")
	if url == "" {
		url = "http://localhost:6060/"
	}
	if me == "" {
		me, _ = os.Hostname()
	}
	if leads(url, me) {
		fmt.Println("leader")
	} else {
		fmt.Println("not leader")
	}
}
