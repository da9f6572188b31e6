# Adds the agent to an application's image. The containers elect a leader through their database.
# Copy the release's bundle and the Python client's wheel into this directory, and run:
#
#     docker build -t app .
#     docker run -e EA_STORE=postgres://app@db/app -e PGPASSWORD app

# Replace this stage with your application, on any Linux image.
FROM python:3.15-slim AS app
WORKDIR /app
COPY app.py *.whl ./
RUN pip install --no-cache-dir ./*.whl

FROM app
ARG TARGETARCH
ADD election-agent-1.3.0-bundle-$TARGETARCH.tar.gz /
USER 65532:65532
# The command replaces the entry point. It is PID 1, so it must handle SIGTERM.
ENTRYPOINT ["election-agent", "exec", "--"]
CMD ["python", "app.py"]
