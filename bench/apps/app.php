<?php
// The app of chaos/app-servers.sh. It adds each request's query to the file "runs".
file_put_contents('runs', $_SERVER['QUERY_STRING'] . "\n", FILE_APPEND);
echo 'ok';
