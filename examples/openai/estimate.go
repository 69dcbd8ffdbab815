package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
)

// Estimates in tokens. The answer's usage corrects them.
const (
	bytesPerToken    = 4
	attachmentTokens = 1500 // an image, audio clip or file, whatever the size of its encoding
	defaultOutput    = 1000 // when the request sets no maximum
)

// Bounds that keep a reservation within what a node accepts.
const (
	maxOutput  = 10_000_000
	maxChoices = 10_000
)

// endpoint says how to read the requests of one route.
type endpoint struct {
	// outputLimits names the fields that cap an answer. Routes that generate no text have none.
	outputLimits []string
	// optInUsage says that streams report usage only when stream_options asks for it.
	optInUsage bool
}

var endpoints = map[string]endpoint{
	"/v1/chat/completions": {outputLimits: []string{"max_tokens", "max_completion_tokens"}, optInUsage: true},
	"/v1/completions":      {outputLimits: []string{"max_tokens"}, optInUsage: true},
	"/v1/responses":        {outputLimits: []string{"max_output_tokens"}},
	"/v1/embeddings":       {},
}

// usage is a number of tokens.
type usage struct{ input, output int64 }

func (u usage) total() int64 { return u.input + u.output }

// call is a request to send upstream.
type call struct {
	body     []byte
	model    string
	reserved usage
	stream   bool
	// hideUsage says that only the proxy asked for the stream's usage.
	hideUsage bool
	// hasMaximum says that the output cannot exceed what is reserved for it.
	hasMaximum bool
	// unpriced says why the request costs something other than its model's price. It is nil for most.
	unpriced    error
	reservation *reservation
}

// object is decoded as a map, since a struct would also accept MAX_TOKENS, which the upstream ignores.
type object map[string]json.RawMessage

func (e endpoint) read(body []byte) (c call, err error) {
	var request object
	var tree any
	if json.Unmarshal(body, &request) != nil || json.Unmarshal(body, &tree) != nil || request == nil {
		return c, errors.New("the body must be a JSON object")
	}
	var background bool
	var options object
	err = errors.Join(request.get("model", &c.model), request.get("stream", &c.stream), request.get("background", &background), request.get("stream_options", &options))
	if err != nil {
		return c, err
	}
	if background {
		return c, errors.New("background is not supported, because the answer would report no usage")
	}
	if c.stream && e.optInUsage {
		var asked bool
		if err := options.get("include_usage", &asked); err != nil {
			return c, err
		}
		c.hideUsage = !asked
		withUsage := object{}
		maps.Copy(withUsage, options)
		withUsage["include_usage"] = json.RawMessage("true")
		if request["stream_options"], err = json.Marshal(withUsage); err != nil {
			return c, err
		}
	}
	c.reserved.input = inputTokens(tree)
	c.unpriced = checkExtras(request)
	c.reserved.output, c.hasMaximum, err = e.outputTokens(request)
	if err != nil {
		return c, err
	}
	c.body, err = json.Marshal(request)
	return c, err
}

func (e endpoint) outputTokens(request object) (tokens int64, isMaximum bool, err error) {
	if len(e.outputLimits) == 0 {
		return 0, true, nil
	}
	each, err := request.largest(maxOutput, e.outputLimits...)
	if err != nil {
		return 0, false, err
	}
	choices, err := request.largest(maxChoices, "n", "best_of")
	// A list of prompts gets an answer for each. A list of numbers is one tokenised prompt.
	var prompts []json.RawMessage
	if request.get("prompt", &prompts) != nil || request.get("prompt", new([]int64)) == nil {
		prompts = nil
	}
	return cmp.Or(each, defaultOutput) * min(max(choices, 1)*int64(max(len(prompts), 1)), maxChoices), each > 0, err
}

// attachments maps the types of input that are not text to the field with their encoded content.
var attachments = map[string]string{
	"image_url": "image_url", "input_audio": "input_audio", "file": "file",
	"input_image": "image_url", "input_file": "file_data", "audio_url": "audio_url", "video_url": "video_url",
	"computer_screenshot": "image_url", "image_generation_call": "result", "image": "url", "base64": "data",
}

// inputTokens estimates the size of decoded JSON.
func inputTokens(value any) (tokens int64) {
	switch v := value.(type) {
	case string:
		return int64(len(v)+bytesPerToken-1) / bytesPerToken
	case []any:
		for _, item := range v {
			tokens += max(inputTokens(item), 1)
		}
	case map[string]any:
		kind, _ := v["type"].(string)
		encoded, attachment := attachments[kind]
		if attachment {
			tokens = attachmentTokens
		}
		for name, item := range v {
			switch {
			case attachment && (name == "type" || name == encoded):
			case name == "input_image_mask", name == "audio" && hasData(item): // these have no type
				tokens += attachmentTokens
			default:
				tokens += inputTokens(item)
			}
		}
	}
	return tokens
}

func hasData(value any) bool {
	fields, _ := value.(map[string]any)
	return fields["data"] != nil
}

// get decodes a field if it is present.
func (o object) get(name string, into any) error {
	if text, ok := o[name]; ok && json.Unmarshal(text, into) != nil {
		return fmt.Errorf("%s has the wrong type", name)
	}
	return nil
}

// largest returns the largest of some counts, or 0 if none is given.
func (o object) largest(limit int64, names ...string) (int64, error) {
	var largest int64
	for _, name := range names {
		var n float64
		if o.get(name, &n) != nil || n < 0 || n > float64(limit) {
			return 0, fmt.Errorf("%s must be a number from 0 to %d", name, limit)
		}
		largest = max(largest, int64(n))
	}
	return largest, nil
}
