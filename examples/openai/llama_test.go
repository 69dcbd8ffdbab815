package main

import (
	"encoding/json"
	"fmt"
	"net/http"
)

// streamedBeforeStall is the number of tokens after which llama waits for the hang-up of a stream with max_tokens.
const streamedBeforeStall = 39

// llama answers with the events of llama.cpp's server, build 9222, less their ids and timings.
// Each answer uses 38 input and 2 output tokens.
func llama(w http.ResponseWriter, r *http.Request) {
	const usage = `"usage":{"completion_tokens":2,"prompt_tokens":38,"total_tokens":40,"prompt_tokens_details":{"cached_tokens":0}}`
	var request struct {
		Stream    bool
		MaxTokens int             `json:"max_tokens"`
		Options   map[string]bool `json:"stream_options"`
	}
	_ = json.NewDecoder(r.Body).Decode(&request) // a GET has no body
	if !request.Stream {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, map[string]string{
			chat:             `{"choices":[{"message":{"content":"Hello!"}}],` + usage + `}`,
			"/v1/embeddings": `{"data":[{"embedding":[0.5]}],"usage":{"prompt_tokens":38,"total_tokens":38}}`,
			"/v1/models":     `{"data":[{"id":"m"}]}`,
		}[r.URL.Path])
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	send := func(data string) {
		fmt.Fprintf(w, "data: %s\n\n", data)
		_ = http.NewResponseController(w).Flush()
	}
	switch r.URL.Path {
	case responses:
		fmt.Fprintln(w, "event: response.output_text.delta")
		send(`{"type":"response.output_text.delta","delta":"Hello!"}`)
		fmt.Fprintln(w, "event: response.completed")
		send(`{"type":"response.completed","response":{"usage":{"input_tokens":38,"output_tokens":2,"total_tokens":40}}}`)
		return
	case chat:
		delta := func(fields string) { send(`{"choices":[{"finish_reason":null,"index":0,"delta":{` + fields + `}}]}`) }
		delta(`"role":"assistant","content":null`)
		if request.MaxTokens > 0 {
			for range streamedBeforeStall {
				delta(`"content":" river"`)
			}
			<-r.Context().Done()
			return
		}
		delta(`"content":"Hello"`)
		delta(`"content":"!"`)
		send(`{"choices":[{"finish_reason":"stop","index":0,"delta":{}}]}`)
		if request.Options["include_usage"] {
			send(`{"choices":[],` + usage + `}`)
		}
	default:
		send(`{"choices":[{"text":"Hello!","index":0,"finish_reason":null}]}`)
		send(`{"choices":[{"text":"","index":0,"finish_reason":"length"}],` + usage + `}`)
	}
	send("[DONE]")
}
