package quota

// OtherAPIKeys is the attribute that lists, separated by commas, the keys that a request
// carries beside apiKey. A gateway cannot know which of them the application accepts, so
// limits that depend on apiKey are charged for each key, and all other limits once.
const OtherAPIKeys = "weir.otherApiKeys"

// MaxAPIKeys is the most keys that one request is counted under.
const MaxAPIKeys = 4
