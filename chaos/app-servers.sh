#!/usr/bin/env bash
# weir proxy and nginx before uWSGI, Gunicorn, Uvicorn, Puma, Tomcat, Node.js and PHP, with bursts of requests and
# pauses around each server's default keep-alive time. Exits with 1 if more requests fail than through nginx, or
# if one runs twice. Prints a table of docs/chaos.md, and takes six minutes. It uses Debian's packages.
#
#	FOR=5m      the duration of the traffic
#	ONLY=Puma   the servers to run
cd "$(dirname "$0")/.."
. chaos/processes.sh
need nginx nginx-light
need uwsgi_python3 uwsgi-plugin-python3
need gunicorn gunicorn
need uvicorn uvicorn
need puma puma
need javac default-jdk-headless
need /usr/share/tomcat10/bin/catalina.sh tomcat10-common
need node nodejs
need php php-cli

machine
experiment app-servers
