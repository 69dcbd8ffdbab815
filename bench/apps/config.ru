# The app of chaos/app-servers.sh. It adds each request's query to the file "runs".
run lambda { |env|
  File.write("runs", "#{env["QUERY_STRING"]}\n", mode: "a")
  [200, { "content-length" => "2" }, ["ok"]]
}
