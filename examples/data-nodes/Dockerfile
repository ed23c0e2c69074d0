FROM node:26-slim
WORKDIR /app
# The tarball comes from `npm pack` in a clone of quorum-level: see examples/data-nodes/kubernetes.md.
COPY quorum-level-*.tgz ./
RUN npm install ./quorum-level-*.tgz abstract-level@3 classic-level@3
ENV PATH=/app/node_modules/.bin:$PATH
# The program belongs to root, and the data to the user `node`.
RUN mkdir /data && chown node:node /data
VOLUME /data
# `node`, as a number: Kubernetes cannot check runAsNonRoot by a name.
USER 1000:1000
ENTRYPOINT ["quorum-level"]
