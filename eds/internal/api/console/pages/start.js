// The document's introduction fills a screen, so it is folded, and the first operations are visible without scrolling.
const foldIntroduction = () => ({
  wrapComponents: {
    InfoContainer: (Original, { React }) => (props) =>
      React.createElement('details', null,
        React.createElement('summary', null, 'Introduction: overrides, conditional writes and errors'),
        React.createElement(Original, props)),
  },
});

document.documentElement.classList.toggle('dark-mode', matchMedia('(prefers-color-scheme: dark)').matches);

// The console keeps its token for as long as the tab is open.
const token = sessionStorage.getItem('rollcall-token');

// validatorUrl null: the document is not sent to a public validator.
window.ui = SwaggerUIBundle({
  url: 'openapi.yaml',
  dom_id: '#swagger-ui',
  deepLinking: true,
  defaultModelsExpandDepth: -1,
  validatorUrl: null,
  plugins: [foldIntroduction],
  onComplete: () => token && window.ui.preauthorizeApiKey('token', token),
});
