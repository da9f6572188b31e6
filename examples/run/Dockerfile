# However many of these containers are started, only one runs the worker. electctl is PID 1.
#
#     docker build -t worker examples/run
#     docker run -e ELECTCTL_STORE=redis://redis-1,redis://redis-2,redis://redis-3 worker
#     docker run -e ELECTCTL_STORE=postgres://app@db/app worker
FROM electctl:1.3.0
COPY worker.sh /usr/bin/worker
ENTRYPOINT ["electctl", "run", "--verbose", "worker", "--"]
CMD ["worker"]
